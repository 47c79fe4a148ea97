{{- if not .Values.configSecret }}
{{- if not (or .Values.config.clusters (.Values.config.agent).agents) }}
{{- fail "no cluster to monitor: set config.clusters (see values.yaml) or configSecret" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "etcdscope.metadata" . | nindent 2 }}
data:
  etcdscope.toml: |
    {{- toToml .Values.config | trim | nindent 4 }}
{{- end }}
