{{- /* Only with two replicas: for a single pod, a budget would block node drains or have no effect. */}}
{{- if gt (int (include "etcdscope.pods" .)) 1 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "etcdscope.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "etcdscope.selector" . | nindent 6 }}
{{- end }}
