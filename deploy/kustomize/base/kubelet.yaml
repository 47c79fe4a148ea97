# kubeadm's kubelets have self-signed certificates, so they get the token of a second account, which can only read
# their metrics.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: etcdscope-kubelet
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
automountServiceAccountToken: false
---
# Kubernetes fills in the token. Unlike a requested token, it is there when the agent restarts without an API server.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: etcdscope-kubelet
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
  annotations:
    kubernetes.io/service-account.name: etcdscope-kubelet
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcdscope-kubelet
  labels: {app.kubernetes.io/name: etcdscope}
rules:
  # The use of each pod on a member's node, from its kubelet. Unlike nodes/proxy, this runs no commands.
  - apiGroups: [""]
    resources: [nodes/metrics]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: etcdscope-kubelet
  labels: {app.kubernetes.io/name: etcdscope}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: etcdscope-kubelet}
subjects:
  - {kind: ServiceAccount, name: etcdscope-kubelet, namespace: etcdscope}
