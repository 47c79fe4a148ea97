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
  - kubelet.yaml
  - statefulset.yaml
  - service.yaml
  - networkpolicy.yaml
# A Secret, because the URL of a chat is one.
secretGenerator:
  - name: etcdscope
    namespace: etcdscope
    files: [etcdscope.toml]
    # A hash in the pod's specification would let the role `view` test guesses of a password. The agent reloads the file.
    options: {disableNameSuffixHash: true}
images:
  - name: etcdscope
    newTag: 0.8.0
