{{/*
Any value in `config`, `env` or `extraArgs` may be a secret, and the role `view` can read a pod's specification.
The chart therefore stores all of them in one Secret, and the pods refer to it.
*/}}
{{- define "etcdscope.secretName" -}}
{{ include "etcdscope.name" . }}-values
{{- end -}}

{{/* The contents of that Secret, as JSON. */}}
{{- define "etcdscope.secretData" -}}
{{- $data := dict -}}
{{- if not .Values.configSecret -}}
  {{- $_ := set $data "etcdscope.toml" (printf "%s\n" (toToml .Values.config | trim)) -}}
{{- end -}}
{{- range $name := list "agent" "backup" "defrag" -}}
  {{- if or (eq $name "agent") (get $.Values $name | default dict).enabled -}}
    {{- $data = merge $data (include "etcdscope.userValues" (dict "root" $ "name" $name) | fromJson).data -}}
  {{- end -}}
{{- end -}}
{{- toJson $data -}}
{{- end -}}

{{/*
The user's `env` and `extraArgs` for one container. Takes root, and name: agent, backup or defrag.
Returns JSON: `env` and `args`, in which references have replaced the values, and the Secret's `data` for those.
*/}}
{{- define "etcdscope.userValues" -}}
{{- $values := .root.Values -}}
{{- $hidden := dict "secret" (include "etcdscope.secretName" .root) "variables" list "data" dict -}}
{{- $env := list -}}
{{- range $index, $variable := $values.env -}}
  {{- if .value -}}
    {{- $value := include "etcdscope.hide" (dict "text" .value "key" (printf "ENV_%d" $index) "into" $hidden) -}}
    {{- $variable = dict "name" .name "value" $value -}}
  {{- end -}}
  {{- $env = append $env $variable -}}
{{- end -}}
{{- $args := list -}}
{{- range $index, $word := (ternary $values (get $values .name) (eq .name "agent")).extraArgs -}}
  {{- $flag := regexFind `^--[a-z][a-z0-9-]*(=|$)` $word -}}
  {{- $key := printf "%s_ARG_%d" (upper $.name) $index -}}
  {{- $args = append $args (print $flag (include "etcdscope.hide" (dict "text" (trimPrefix $flag $word) "key" $key "into" $hidden))) -}}
{{- end -}}
{{- toJson (dict "env" (concat $hidden.variables $env | default list) "args" $args "data" $hidden.data) -}}
{{- end -}}

{{/*
Returns references that Kubernetes expands to `text`, and adds their variables and data to `into`.
The user's own references, $(NAME), stay in place, because Kubernetes does not expand the contents of a Secret.
The agent passes no variable that begins with ETCDSCOPE_ to a notify-command.
*/}}
{{- define "etcdscope.hide" -}}
{{- $reference := `\$\([A-Za-z_][\w.-]*\)` -}}
{{- range $index, $part := regexFindAll (print $reference `|(\$\$|[^$])+|\$`) .text -1 -}}
  {{- if regexMatch (print "^" $reference "$") $part -}}
    {{- $part -}}
  {{- else -}}
    {{- $name := printf "ETCDSCOPE_VALUES_%s_%d" $.key $index -}}
    {{- $source := dict "secretKeyRef" (dict "name" $.into.secret "key" $name) -}}
    {{- $_ := set $.into "variables" (append $.into.variables (dict "name" $name "valueFrom" $source)) -}}
    {{- $_ := set $.into.data $name (replace "$$" "$" $part) -}}
    {{- printf "$(%s)" $name -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/*
Changes with the agent's values. A plain hash would let the role `view` test guesses of a password, so this one is
keyed with the agent's token. `helm template` cannot read that token, so the hash is also a slow one: scrypt.
*/}}
{{- define "etcdscope.checksum" -}}
{{- $token := get ((lookup "v1" "Secret" .Release.Namespace .Values.token.secret).data | default dict) .Values.token.key -}}
{{- $values := toJson (list $token .Values.config .Values.env .Values.extraArgs) -}}
{{- derivePassword 1 "maximum" $values .Release.Namespace .Release.Name | sha256sum -}}
{{- end -}}
