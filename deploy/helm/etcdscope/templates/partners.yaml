{{- if include "etcdscope.isPair" . }}
{{- $name := include "etcdscope.name" . }}
{{- range until 2 }}
---
# A fixed address of the other agent. The kubelet passes it in a variable, so the pair needs no DNS.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ . }}-partner
  namespace: {{ $.Release.Namespace }}
  # Not the agent's labels, which the ServiceMonitor selects.
  labels:
    app.kubernetes.io/name: etcdscope-partner
    app.kubernetes.io/instance: {{ $.Release.Name | quote }}
spec:
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ sub 1 . }}
  # Readiness is not updated while the API server is down.
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 2390, targetPort: http}
{{- end }}
{{- end }}
