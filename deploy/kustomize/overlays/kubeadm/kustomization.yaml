# Monitors the kubeadm cluster that the agent runs in (etcd as static pods).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../base
components:
  - ../../components/control-plane
secretGenerator:
  - name: etcdscope
    namespace: etcdscope
    behavior: replace
    files: [etcdscope.toml]
