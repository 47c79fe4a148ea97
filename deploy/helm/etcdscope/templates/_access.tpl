{{/* Not empty if these settings of a cluster use Kubernetes. */}}
{{- define "etcdscope.clusterUsesKubernetes" -}}
{{- if compact (values (pick . "in-cluster" "kubernetes" "namespace" "as-user" "as-group" "as-uid")) }}yes{{ end -}}
{{- end -}}

{{/* The same for a list of flags. */}}
{{- define "etcdscope.flagsUseKubernetes" -}}
{{- if regexMatch `(^| )(-n|--(in-cluster|kubernetes|namespace|as)\b)` (join " " .) }}yes{{ end -}}
{{- end -}}

{{/* Not empty if the agent may need Kubernetes. The chart cannot read a `configSecret`. */}}
{{- define "etcdscope.agentUsesKubernetes" -}}
{{- if .Values.configSecret }}unknown{{ end -}}
{{- range .Values.config.clusters }}{{ include "etcdscope.clusterUsesKubernetes" . }}{{ end -}}
{{- include "etcdscope.flagsUseKubernetes" .Values.extraArgs -}}
{{- end -}}

{{/* Not empty if the chart grants the agent its roles. */}}
{{- define "etcdscope.agentHasRoles" -}}
{{- if .Values.rbac.create }}{{ include "etcdscope.agentUsesKubernetes" . }}{{ end -}}
{{- end -}}

{{/* Not empty if the cluster of a job without `endpoints` may need Kubernetes. Takes root and name. */}}
{{- define "etcdscope.jobUsesKubernetes" -}}
{{- $values := .root.Values -}}
{{- $chosen := (get $values .name).cluster -}}
{{- if $values.configSecret -}}
  unknown
{{- else -}}
  {{- $clusters := $values.config.clusters | default dict -}}
  {{- $names := keys $clusters | sortAlpha -}}
  {{- if not $names -}}
    {{- fail (printf "%s.endpoints: name at least one member, because config.clusters has no cluster" .name) -}}
  {{- else if not (ternary (has $chosen $names) (eq (len $names) 1) (not (empty $chosen))) -}}
    {{- fail (printf "%s.cluster: name one of %s, or set %s.endpoints" .name (join ", " $names) .name) -}}
  {{- end -}}
  {{- include "etcdscope.clusterUsesKubernetes" (get $clusters ($chosen | default (first $names))) -}}
{{- end -}}
{{- end -}}

{{/* The account of the jobs that discover etcd. Without rbac.create, they share the roles that the user gave the agent. */}}
{{- define "etcdscope.jobAccount" -}}
{{ include "etcdscope.name" . }}{{ if .Values.rbac.create }}-jobs{{ end }}
{{- end -}}

{{/* The accounts of the jobs to which the chart grants roles, separated by spaces. */}}
{{- define "etcdscope.jobAccounts" -}}
{{- $accounts := list -}}
{{- range $name := list "backup" "defrag" -}}
  {{- $job := get $.Values $name | default dict -}}
  {{- if and $.Values.rbac.create $job.enabled (not $job.endpoints) (include "etcdscope.jobUsesKubernetes" (dict "root" $ "name" $name)) -}}
    {{- $accounts = append $accounts ($job.serviceAccount | default (include "etcdscope.jobAccount" $)) -}}
  {{- end -}}
{{- end -}}
{{- $accounts | uniq | join " " -}}
{{- end -}}

{{/* The namespaces of the control plane's static pods, separated by spaces. */}}
{{- define "etcdscope.podNamespaces" -}}
kube-system{{ if .Values.openshift }} openshift-etcd{{ end }}
{{- end -}}

{{/*
A role and its binding. Takes root, rules (YAML) and accounts, and optionally a suffix of the name and a namespace.
Without a namespace it is a ClusterRole.
*/}}
{{- define "etcdscope.role" -}}
{{- $kind := ternary "ClusterRole" "Role" (empty .namespace) -}}
{{- $name := print (include "etcdscope.shared" .root) (.suffix | default "") -}}
{{- range $object := list $kind (print $kind "Binding") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $object }}
metadata:
  name: {{ $name }}
  {{- with $.namespace }}
  namespace: {{ . }}
  {{- end }}
  {{- include "etcdscope.labels" $.root | nindent 2 }}
{{- if eq $object $kind }}
rules:
  {{- trim $.rules | nindent 2 }}
{{- else }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $name }}}
subjects:
  {{- range $.accounts }}
  - {kind: ServiceAccount, name: {{ . | quote }}, namespace: {{ $.root.Release.Namespace }}}
  {{- end }}
{{- end }}
{{- end }}
{{- end -}}
