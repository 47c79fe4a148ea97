{{- with .Values.backup }}
{{- if .enabled }}
{{- if eq (empty .claim) (empty .s3) }}
{{- fail "backup: set either backup.claim or backup.s3" }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "etcdscope.name" $ | trunc 45 | trimSuffix "-" }}-backup
  namespace: {{ $.Release.Namespace }}
  {{- include "etcdscope.labels" $ | nindent 2 }}
spec:
  schedule: {{ .schedule | quote }}
  timeZone: {{ .timeZone | quote }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 3600
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 7200
      template:
        {{- $args := list "backup" "save" (.s3 | default "/backups") (printf "--keep=%d" (int .keep)) }}
        {{- /* A snapshot is verified in /tmp before it is compressed, encrypted or uploaded. */}}
        {{- $mounts := list (dict "name" "tmp" "mountPath" "/tmp") }}
        {{- $volumes := list (dict "name" "tmp" "emptyDir" dict) }}
        {{- with .claim }}
        {{- $mounts = prepend $mounts (dict "name" "snapshots" "mountPath" "/backups") }}
        {{- $volumes = append $volumes (dict "name" "snapshots" "persistentVolumeClaim" (dict "claimName" .)) }}
        {{- end }}
        {{- include "etcdscope.jobPod" (dict "root" $ "name" "backup" "args" $args "mounts" $mounts "volumes" $volumes) | nindent 8 }}
{{- end }}
{{- end }}
