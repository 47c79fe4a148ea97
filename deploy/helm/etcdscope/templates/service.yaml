{{- /* `helm upgrade --reuse-values` from an older chart has no `service`. */}}
{{- $service := .Values.service | default dict }}
{{- $exposed := ne ($service.type | default "ClusterIP") "ClusterIP" }}
{{- if and $exposed (gt (int .Values.shards) 1) }}
{{- fail "service.type: shards have no common address; set it in the release that shows them all" }}
{{- end }}
{{- if and $service.nodePort (not $exposed) }}
{{- fail "service.nodePort: set service.type=NodePort too" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "etcdscope.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "etcdscope.selector" . | nindent 4 }}
  {{- if gt (int .Values.shards) 1 }}
  # Each shard has an address of its own, for the agent that shows them all.
  clusterIP: None
  publishNotReadyAddresses: true
  {{- else }}
  # Keep each browser on one replica, because each replica has its own history.
  sessionAffinity: ClientIP
  {{- end }}
  {{- if $exposed }}
  type: {{ $service.type }}
  # Keeps the client's address, which the network policy checks.
  externalTrafficPolicy: Local
  {{- end }}
  ports:
    - {name: http, port: 2390, targetPort: http{{ with $service.nodePort }}, nodePort: {{ int . }}{{ end }}}
