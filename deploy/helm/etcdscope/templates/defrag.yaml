{{- with .Values.defrag }}
{{- if .enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "etcdscope.name" $ | trunc 45 | trimSuffix "-" }}-defrag
  namespace: {{ $.Release.Namespace }}
  {{- include "etcdscope.labels" $ | nindent 2 }}
spec:
  schedule: {{ .schedule | quote }}
  timeZone: {{ .timeZone | quote }}
  concurrencyPolicy: Forbid
  # A missed run is skipped, so that it does not start in busy hours.
  startingDeadlineSeconds: 3600
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 7200
      template:
        {{- include "etcdscope.jobPod" (dict "root" $ "name" "defrag" "args" (list "defrag" "--yes")) | nindent 8 }}
{{- end }}
{{- end }}
