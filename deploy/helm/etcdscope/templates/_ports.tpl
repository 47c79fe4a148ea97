{{/* The ports of the URLs in a text. Each template here returns TCP ports, separated by spaces. */}}
{{- define "etcdscope.urlPorts" -}}
{{- $ports := list -}}
{{- $defaults := dict "http" "80" "https" "443" "smtp" "587" "smtps" "465" "mailto" "25" "mailtos" "587" "socks5" "1080" "socks5h" "1080" -}}
{{- range regexFindAll `[a-z][a-z0-9]*://[^/?#,\s]+` (lower .) -1 -}}
  {{- $port := regexFind `:\d{1,5}$` . | trimPrefix ":" -}}
  {{- $ports = append $ports ($port | default (get $defaults (regexFind `^[a-z0-9]+` .)) | default "443") -}}
{{- end -}}
{{- $ports | uniq | sortAlpha | join " " -}}
{{- end -}}

{{/* The ports on the members' hosts that a cluster's settings name, beyond etcd's usual ones. */}}
{{- define "etcdscope.memberPorts" -}}
{{- $urls := list -}}
{{- range .Values.config.clusters -}}
  {{- range $key, $value := pick . "endpoints" "http-url" "metrics-url" "node-exporter" -}}
    {{- if kindIs "map" $value }}{{ $value = values $value }}{{ end -}}
    {{- range toStrings $value -}}
      {{- range regexSplit `[,\s]+` . -1 -}}
        {{- /* Without MEMBER= before it. An endpoint needs no scheme, and its default port is 2379. */ -}}
        {{- $url := regexReplaceAll `^[^=]*=` . "" | trimSuffix "/" -}}
        {{- if ne $key "endpoints" }}{{ $urls = append $urls $url -}}
        {{- else if regexMatch `:\d+$` $url }}{{ $urls = append $urls (printf "http://host%s" (regexFind `:\d+$` $url)) -}}
        {{- end -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- without (include "etcdscope.urlPorts" (join " " $urls) | splitList " ") "2379" "2380" "2381" "2383" | join " " -}}
{{- end -}}

{{/* The ports of the proxies in `env`. */}}
{{- define "etcdscope.proxyPorts" -}}
{{- $urls := list -}}
{{- range .Values.env -}}
  {{- if and .value (regexMatch `^(?i)https?_proxy$` .name) -}}
    {{- $urls = append $urls (ternary .value (printf "http://%s" .value) (contains "://" .value)) -}}
  {{- end -}}
{{- end -}}
{{- include "etcdscope.urlPorts" (join " " $urls) -}}
{{- end -}}

{{/* The ports of the configured receivers. */}}
{{- define "etcdscope.receiverPorts" -}}
{{- $settings := list (join " " .Values.extraArgs) -}}
{{- $agent := .Values.config.agent | default dict -}}
{{- range append (values (.Values.config.receivers | default dict)) $agent -}}
  {{- range $key, $value := omit . "matchers" -}}
    {{- $settings = append $settings (printf "--%s=%s" $key (join " " $value)) -}}
  {{- end -}}
{{- end -}}
{{- $text := regexReplaceAll `--external-url[= ]\S*` (join " " $settings) "" -}}
{{- /* A mail server may be written without a scheme. */ -}}
{{- $text = regexReplaceAll `--smtp[= ]([^/\s]+)(\s|$)` $text "smtp://${1} " -}}

{{- $ports := include "etcdscope.urlPorts" $text | splitList " " | compact -}}

{{- /* The chart cannot read URLs in files and Secrets, so it assumes the usual ports. */ -}}
{{- if regexMatch `--(pagerduty-key|(apprise|google-chat|heartbeat|slack|teams)-file)` $text -}}
  {{- $ports = append $ports "443" -}}
{{- end -}}
{{- if .Values.configSecret -}}
  {{- $ports = concat $ports (list "443" "465" "587") -}}
{{- end -}}
{{- $ports | uniq | sortAlpha | join " " -}}
{{- end -}}
