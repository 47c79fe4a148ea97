{{/* The agent's environment. A variable in `env` replaces the chart's own. */}}
{{- define "etcdscope.env" -}}
{{- /* Every pod has 64 MiB there. An emptyDir would block `kubectl drain`. */ -}}
{{- $own := list (dict "name" "TMPDIR" "value" "/dev/shm") -}}
{{- if include "etcdscope.isPair" . -}}
  {{- $own = append $own (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name"))) -}}
  {{- $own = append $own (dict "name" "ETCDSCOPE_PARTNER" "value" "http://$(POD_NAME)-partner:2390") -}}
{{- end -}}
{{- $env := .Values.env | default list -}}
{{- $names := list -}}
{{- range $env }}{{ $names = append $names .name }}{{ end -}}
{{- range $own -}}
  {{- if not (has .name $names) }}{{ $env = append $env . }}{{ end -}}
{{- end -}}
{{- toYaml $env -}}
{{- end -}}
