# For clusters without a storage class: the history is lost when the pod is deleted.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: StatefulSet, name: etcdscope}
    patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: etcdscope
      spec:
        volumeClaimTemplates: null
        template:
          spec:
            volumes:
              - name: data
                emptyDir: {sizeLimit: 2Gi}
