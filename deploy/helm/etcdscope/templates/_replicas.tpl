{{/* Replicas all monitor the same clusters. With shards, each cluster is monitored by one pod. */}}
{{- define "etcdscope.pods" -}}
{{- if gt (int .Values.shards) 1 -}}
  {{- int .Values.shards -}}
{{- else if ne (toString .Values.replicas) "auto" -}}
  {{- int .Values.replicas | max 1 -}}
{{- else -}}
  {{- /* `helm template` sees no nodes, and renders a pair. */ -}}
  {{- $nodes := (lookup "v1" "Node" "" "").items | default list -}}
  {{- $fitting := 0 -}}
  {{- range $nodes -}}
    {{- if not (include "etcdscope.obstacles" (dict "node" . "values" $.Values)) -}}
      {{- $fitting = add1 $fitting -}}
    {{- end -}}
  {{- end -}}
  {{- ternary 2 1 (or (empty $nodes) (gt $fitting 1)) -}}
{{- end -}}
{{- end -}}

{{/* The labels and taints that keep the agent off a node for good. Takes node and values. */}}
{{- define "etcdscope.obstacles" -}}
{{- $role := "node-role.kubernetes.io/control-plane" -}}
{{- $labels := .node.metadata.labels | default dict -}}
{{- $tolerated := list -}}
{{- range .values.tolerations }}{{ $tolerated = append $tolerated (.key | default "*") }}{{ end -}}
{{- if .values.controlPlane -}}
  {{- $tolerated = append $tolerated $role -}}
  {{- if not (hasKey $labels $role) }}{{ $role }} {{ end -}}
{{- end -}}
{{- range $key, $value := .values.nodeSelector -}}
  {{- if not (and (hasKey $labels $key) (eq (get $labels $key) $value)) }}{{ $key }} {{ end -}}
{{- end -}}
{{- range (.node.spec).taints -}}
  {{- /* An upgrade while a node is cordoned or down must not remove an agent. */ -}}
  {{- $harmless := or (hasPrefix "node.kubernetes.io/" .key) (eq .effect "PreferNoSchedule") -}}
  {{- if not (or $harmless (has .key $tolerated) (has "*" $tolerated)) }}{{ .key }} {{ end -}}
{{- end -}}
{{- end -}}

{{/* Not empty if two agents monitor the same clusters. */}}
{{- define "etcdscope.isPair" -}}
{{- if and (le (int .Values.shards) 1) (not (.Values.config.agent).agents) (eq (include "etcdscope.pods" .) "2") }}yes{{ end -}}
{{- end -}}
