{{- if .Values.rbac.create }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "etcdscope.shared" . }}
  {{- include "etcdscope.labels" . | nindent 2 }}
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
  # The use of each pod on a member's node, from its kubelet. Unlike nodes/proxy, this runs no commands.
  - apiGroups: [""]
    resources: [nodes/metrics]
    verbs: [get]
  # The last one shows whose lists an API server is working on.
  - nonResourceURLs: [/metrics, /readyz, /debug/api_priority_and_fairness/dump_requests]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "etcdscope.shared" . }}
  {{- include "etcdscope.labels" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ include "etcdscope.shared" . }}}
{{ include "etcdscope.subject" . }}
---
# Node leases show which kubelets can still write to etcd.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "etcdscope.shared" . }}
  namespace: kube-node-lease
  {{- include "etcdscope.labels" . | nindent 2 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "etcdscope.shared" . }}
  namespace: kube-node-lease
  {{- include "etcdscope.labels" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "etcdscope.shared" . }}}
{{ include "etcdscope.subject" . }}
{{- range $namespace := compact (list "kube-system" (ternary "" "openshift-etcd" (not .Values.openshift))) }}
---
# The static pods of etcd and of the API servers, and the flags that they were given.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "etcdscope.shared" $ }}
  namespace: {{ $namespace }}
  {{- include "etcdscope.labels" $ | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  {{- if eq $namespace "kube-system" }}
  # These two Leases show whether a disruption has ended a controller.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kube-scheduler, kube-controller-manager]
    verbs: [list, watch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "etcdscope.shared" $ }}
  namespace: {{ $namespace }}
  {{- include "etcdscope.labels" $ | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "etcdscope.shared" $ }}}
{{ include "etcdscope.subject" $ }}
{{- end }}
---
# The addresses of the API servers, for clusters without visible static pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "etcdscope.shared" . }}
  namespace: default
  {{- include "etcdscope.labels" . | nindent 2 }}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    resourceNames: [kubernetes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "etcdscope.shared" . }}
  namespace: default
  {{- include "etcdscope.labels" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "etcdscope.shared" . }}}
{{ include "etcdscope.subject" . }}
{{- end }}
