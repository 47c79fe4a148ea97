# For an agent whose clusters all have endpoints: it gets no roles and no token of Kubernetes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {group: rbac.authorization.k8s.io, labelSelector: app.kubernetes.io/name=etcdscope}
    patch: |
      $patch: delete
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata:
        name: any
  - target: {name: etcdscope-kubelet}
    patch: |
      $patch: delete
      apiVersion: v1
      kind: Secret
      metadata:
        name: any
  - target: {kind: StatefulSet, name: etcdscope}
    patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: etcdscope
      spec:
        template:
          spec:
            automountServiceAccountToken: false
            containers:
              - name: etcdscope
                volumeMounts:
                  - {mountPath: /run/etcdscope/kubelet, $patch: delete}
            volumes:
              - {name: kubelet-token, $patch: delete}
