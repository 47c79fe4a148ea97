{{- $name := include "etcdscope.name" . }}
{{- $accounts := list $name }}
{{- if has (print $name "-jobs") (include "etcdscope.jobAccounts" . | splitList " ") }}
{{- $accounts = append $accounts (print $name "-jobs") }}
{{- end }}
{{- if include "etcdscope.agentHasRoles" . }}
{{- $accounts = append $accounts (print $name "-kubelet") }}
{{- end }}
{{- range $accounts }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace }}
  {{- include "etcdscope.labels" $ | nindent 2 }}
# A pod requests the token explicitly, so that no other pod mounts it by accident.
automountServiceAccountToken: false
{{- end }}
{{- if include "etcdscope.agentHasRoles" . }}
---
# kubeadm's kubelets have self-signed certificates, so they get this token, which can only read their metrics.
# Kubernetes fills it in. Unlike a requested token, it is there when the agent restarts without an API server.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: {{ $name }}-kubelet
  namespace: {{ .Release.Namespace }}
  {{- include "etcdscope.labels" . | nindent 2 }}
  annotations:
    kubernetes.io/service-account.name: {{ $name }}-kubelet
{{- end }}
