{{- define "etcdscope.name" -}}
{{- if contains .Chart.Name .Release.Name -}}
{{- .Release.Name | trunc 52 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name .Chart.Name | trunc 52 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "etcdscope.selector" -}}
app.kubernetes.io/name: etcdscope
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "etcdscope.metadata" -}}
name: {{ include "etcdscope.name" . }}
namespace: {{ .Release.Namespace }}
{{ include "etcdscope.labels" . }}
{{- end -}}

{{- define "etcdscope.labels" -}}
labels:
  {{- include "etcdscope.selector" . | nindent 2 }}
  app.kubernetes.io/part-of: etcdscope
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end -}}

{{/* Cluster-scoped objects and those in shared namespaces have the release's namespace in their name. */}}
{{- define "etcdscope.shared" -}}
{{- printf "%s-%s" .Release.Namespace (include "etcdscope.name" .) | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "etcdscope.subject" -}}
subjects:
  - {kind: ServiceAccount, name: {{ include "etcdscope.name" . }}, namespace: {{ .Release.Namespace }}}
  {{- /* A backup job with its own account discovers etcd as the agent does. */}}
  {{- with .Values.backup }}
  {{- if and .enabled .serviceAccount (not .endpoints) (include "etcdscope.jobUsesKubernetes" (dict "root" $ "name" "backup")) }}
  - {kind: ServiceAccount, name: {{ .serviceAccount | quote }}, namespace: {{ $.Release.Namespace }}}
  {{- end }}
  {{- end }}
{{- end -}}
