{{/* The agent's environment. A variable in `env` replaces the chart's own. */}}
{{- define "etcdscope.env" -}}
{{- /* Every pod has 64 MiB there. An emptyDir would block `kubectl drain`. */ -}}
{{- $own := list (dict "name" "TMPDIR" "value" "/dev/shm") -}}
{{- if include "etcdscope.isPair" . -}}
  {{- $own = append $own (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name"))) -}}
  {{- $own = append $own (dict "name" "ETCDSCOPE_PARTNER" "value" (printf "%s://$(POD_NAME)-partner:2390" (include "etcdscope.scheme" .))) -}}
{{- end -}}
{{- if (.Values.tls).secret -}}
  {{- /* For the partner and for `kubectl exec`. OpenSSL still finds the public CAs in /etc/ssl/certs. */ -}}
  {{- $own = append $own (dict "name" "SSL_CERT_FILE" "value" "/run/etcdscope/tls/ca.crt") -}}
  {{- $own = append $own (dict "name" "ETCDSCOPE_AGENT" "value" "https://localhost:2390") -}}
{{- end -}}
{{- $env := (include "etcdscope.userValues" (dict "root" . "name" "agent") | fromJson).env -}}
{{- $names := list -}}
{{- range $env }}{{ $names = append $names .name }}{{ end -}}
{{- range $own -}}
  {{- if not (has .name $names) }}{{ $env = append $env . }}{{ end -}}
{{- end -}}
{{- toYaml $env -}}
{{- end -}}

{{/* `helm upgrade --reuse-values` from an older chart has no `tls`. */}}
{{- define "etcdscope.scheme" -}}
{{- if (.Values.tls).secret }}https{{ else }}http{{ end -}}
{{- end -}}
