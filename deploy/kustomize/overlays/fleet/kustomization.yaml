# One agent for several clusters, with a Secret of client certificates for each.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../base
components:
  - ../../components/pair
  - ../../components/servicemonitor
  - ../../components/without-kubernetes # remove this for a cluster with in-cluster = true
secretGenerator:
  - name: etcdscope
    namespace: etcdscope
    behavior: replace
    files: [etcdscope.toml]
patches:
  - target: {kind: StatefulSet, name: etcdscope}
    patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: etcdscope
      spec:
        template:
          spec:
            volumes:
              - name: etcd-client
                secret: null
                projected:
                  defaultMode: 0440
                  sources:
                    - secret:
                        name: etcd-client-frankfurt
                        items:
                          - {key: ca.crt, path: frankfurt/ca.crt}
                          - {key: tls.crt, path: frankfurt/tls.crt}
                          - {key: tls.key, path: frankfurt/tls.key}
                    - secret:
                        name: etcd-client-virginia
                        items:
                          - {key: ca.crt, path: virginia/ca.crt}
                          - {key: tls.crt, path: virginia/tls.crt}
                          - {key: tls.key, path: virginia/tls.key}
