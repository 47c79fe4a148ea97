{{- define "etcdscope.to" }}
{{- with . }}
      to:
        {{- range . }}
        - ipBlock: {cidr: {{ . | quote }}}
        {{- end }}
{{- end }}
{{- end }}
{{- with .Values.networkPolicy }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "etcdscope.metadata" $ | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "etcdscope.selector" $ | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector:
            {{- toYaml .readers | nindent 12 }}
        {{- range .readerCidrs }}
        - ipBlock: {cidr: {{ . | quote }}}
        {{- end }}
      ports:
        - {port: http, protocol: TCP}
    {{- if include "etcdscope.isPair" $ }}
    - from: # the other agent of the pair
        - podSelector:
            matchLabels:
              {{- include "etcdscope.selector" $ | nindent 14 }}
      ports:
        - {port: 2390, protocol: TCP}
    {{- end }}
  egress:
    # etcd and the API servers use the host network, so a pod selector cannot match them.
    - ports:
        - {port: 2379, protocol: TCP} # clients
        - {port: 2380, protocol: TCP} # peers: to check reachability and certificate expiry
        - {port: 2381, protocol: TCP} # metrics, if they are served on a separate port
        - {port: 2383, protocol: TCP} # metrics and Raft status on Talos
        - {port: 10250, protocol: TCP} # the kubelets of the members' nodes
        {{- range include "etcdscope.memberPorts" $ | splitList " " | compact }}
        - {port: {{ . }}, protocol: TCP} # from the settings of a cluster
        {{- end }}
      {{- include "etcdscope.to" .etcdCidrs }}
    - ports:
        - {port: 443, protocol: TCP} # the API server through its Service
        - {port: 6443, protocol: TCP} # each API server directly
      {{- include "etcdscope.to" .apiServerCidrs }}
    - ports:
        - {port: 9093, protocol: TCP} # Alertmanager
    {{- with include "etcdscope.receiverPorts" $ }}
    - ports: # the configured receivers
        {{- range splitList " " . }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
      {{- include "etcdscope.to" $.Values.networkPolicy.receiverCidrs }}
    {{- end }}
    {{- with include "etcdscope.proxyPorts" $ }}
    - ports: # the proxies in env
        {{- range splitList " " . }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
    {{- end }}
    {{- if ($.Values.config.agent).agents }}
    - ports:
        - {port: 2390, protocol: TCP} # the agents whose clusters it shows
    {{- end }}
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP} # the DNS pods of OpenShift
        - {port: 5353, protocol: TCP}
    {{- if include "etcdscope.isPair" $ }}
    - to: # the other agent of the pair
        - podSelector:
            matchLabels:
              {{- include "etcdscope.selector" $ | nindent 14 }}
      ports:
        - {port: 2390, protocol: TCP}
    {{- end }}
    {{- with .extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
