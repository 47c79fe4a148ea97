# Runs two agents on different nodes, each with its own history. Alertmanager deduplicates their alerts.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - poddisruptionbudget.yaml
patches:
  - target: {kind: StatefulSet, name: etcdscope}
    patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: etcdscope
      spec:
        replicas: 2
        template:
          spec:
            affinity:
              podAntiAffinity:
                requiredDuringSchedulingIgnoredDuringExecution:
                  - labelSelector:
                      matchLabels: {app.kubernetes.io/name: etcdscope}
                    topologyKey: kubernetes.io/hostname
