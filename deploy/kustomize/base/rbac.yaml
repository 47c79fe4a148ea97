# The permissions of the agent's own account. They are read-only. No Secrets, no ConfigMaps, no wildcards.
# Access to pods, leases and endpoints is limited to those that show the state of the control plane. CronJobs
# show when etcd was last backed up.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
rules:
  - apiGroups: [""]
    resources: [nodes, namespaces]
    verbs: [list, watch]
  - apiGroups: [apiregistration.k8s.io]
    resources: [apiservices]
    verbs: [list, watch]
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [list, watch]
  # The last one shows whose lists an API server is working on.
  - nonResourceURLs: [/metrics, /readyz, /debug/api_priority_and_fairness/dump_requests]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: etcdscope}
subjects:
  - {kind: ServiceAccount, name: etcdscope, namespace: etcdscope}
---
# Node leases show which kubelets can still write to etcd.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcdscope
  namespace: kube-node-lease
  labels: {app.kubernetes.io/name: etcdscope}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcdscope
  namespace: kube-node-lease
  labels: {app.kubernetes.io/name: etcdscope}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: etcdscope}
subjects:
  - {kind: ServiceAccount, name: etcdscope, namespace: etcdscope}
---
# The static pods of etcd and of the API servers, and the flags that they were given.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcdscope
  namespace: kube-system
  labels: {app.kubernetes.io/name: etcdscope}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  # These two Leases show whether a disruption has ended a controller.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kube-scheduler, kube-controller-manager]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcdscope
  namespace: kube-system
  labels: {app.kubernetes.io/name: etcdscope}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: etcdscope}
subjects:
  - {kind: ServiceAccount, name: etcdscope, namespace: etcdscope}
---
# The addresses of the API servers, for clusters without visible static pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcdscope
  namespace: default
  labels: {app.kubernetes.io/name: etcdscope}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    resourceNames: [kubernetes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcdscope
  namespace: default
  labels: {app.kubernetes.io/name: etcdscope}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: etcdscope}
subjects:
  - {kind: ServiceAccount, name: etcdscope, namespace: etcdscope}
