{{/* The volumes that the agent shares with the CronJobs that use its configuration. */}}
{{- define "etcdscope.configVolume" -}}
- name: config
  {{- if .Values.configSecret }}
  secret: {secretName: {{ .Values.configSecret }}, defaultMode: 0440}
  {{- else }}
  secret:
    secretName: {{ include "etcdscope.secretName" . }}
    defaultMode: 0440
    items: [{key: etcdscope.toml, path: etcdscope.toml}]
  {{- end }}
{{- end -}}

{{- define "etcdscope.clientVolume" -}}
- name: etcd-client
  {{- if eq (len .Values.etcdClientSecrets) 1 }}
  secret: {secretName: {{ first .Values.etcdClientSecrets }}, defaultMode: 0440}
  {{- else }}
  projected:
    defaultMode: 0440
    sources:
      {{- range .Values.etcdClientSecrets }}
      - secret:
          name: {{ . }}
          items:
            - {key: ca.crt, path: {{ . }}/ca.crt}
            - {key: tls.crt, path: {{ . }}/tls.crt}
            - {key: tls.key, path: {{ . }}/tls.key}
      {{- end }}
  {{- end }}
{{- end -}}
