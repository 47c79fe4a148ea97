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
  ports:
    - {name: http, port: 2390, targetPort: http}
