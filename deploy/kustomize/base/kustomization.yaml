# The agent and its permissions. An overlay may replace etcdscope.toml. See docs/deploy.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
  - pairs:
      app.kubernetes.io/part-of: etcdscope
resources:
  - namespace.yaml
  - serviceaccount.yaml
  - rbac.yaml
  - statefulset.yaml
  - service.yaml
  - networkpolicy.yaml
configMapGenerator:
  - name: etcdscope
    namespace: etcdscope
    files: [etcdscope.toml]
images:
  - name: etcdscope
    newTag: 0.7.0
