{{- if not (or .Values.configSecret .Values.config.clusters (.Values.config.agent).agents) }}
{{- fail "no cluster to monitor: set config.clusters (see values.yaml) or configSecret" }}
{{- end }}
{{- with include "etcdscope.secretData" . | fromJson }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "etcdscope.secretName" $ }}
  namespace: {{ $.Release.Namespace }}
  {{- include "etcdscope.labels" $ | nindent 2 }}
data:
  {{- range $key, $value := . }}
  {{ $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}
