# Runs two agents on different nodes, each with its own history. They send each chat message once.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - partners.yaml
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
            # The variables of Services give an agent its partner's address.
            enableServiceLinks: true
            containers:
              - name: etcdscope
                env:
                  - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
                  - {name: ETCDSCOPE_PARTNER, value: "http://$(POD_NAME)-partner:2390"}
            affinity:
              podAntiAffinity:
                requiredDuringSchedulingIgnoredDuringExecution:
                  - labelSelector:
                      matchLabels: {app.kubernetes.io/name: etcdscope}
                    topologyKey: kubernetes.io/hostname
  - target: {kind: NetworkPolicy, name: etcdscope}
    patch: |
      - op: add
        path: /spec/ingress/-
        value:
          from: [{podSelector: {matchLabels: {app.kubernetes.io/name: etcdscope}}}]
          ports: [{port: 2390, protocol: TCP}]
      - op: add
        path: /spec/egress/-
        value:
          to: [{podSelector: {matchLabels: {app.kubernetes.io/name: etcdscope}}}]
          ports: [{port: 2390, protocol: TCP}]
