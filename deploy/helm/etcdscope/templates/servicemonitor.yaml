{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "etcdscope.name" . }}
  namespace: {{ .Release.Namespace }}
  {{- include "etcdscope.labels" . | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "etcdscope.selector" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with (.Values.tls).secret }}
      scheme: https
      tlsConfig:
        serverName: {{ include "etcdscope.name" $ }}.{{ $.Release.Namespace }}.svc
        ca:
          secret: {name: {{ . | quote }}, key: ca.crt}
      {{- end }}
      # Keep the `cluster` label that the agent sets.
      honorLabels: true
      authorization:
        credentials: {name: {{ .Values.token.secret }}, key: {{ .Values.token.key }}}
{{- end }}
