apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcdscope
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: etcdscope}
  policyTypes: [Ingress, Egress]
  ingress:
    # To allow a namespace to connect: kubectl label namespace monitoring etcdscope/reader=true
    - from:
        - namespaceSelector:
            matchLabels: {etcdscope/reader: "true"}
      ports:
        - {port: http, protocol: TCP}
  egress:
    # etcd and the API servers use the host network, so a pod selector cannot match them:
    # this rule restricts only the ports. If you know their addresses, add an ipBlock.
    - ports:
        - {port: 2379, protocol: TCP} # clients
        - {port: 2380, protocol: TCP} # peers: to check reachability and certificate expiry
        - {port: 2381, protocol: TCP} # metrics, if they are served on a separate port
        - {port: 2383, protocol: TCP} # metrics and Raft status on Talos
        - {port: 10250, protocol: TCP} # the kubelets of the members' nodes
    - ports:
        - {port: 443, protocol: TCP} # the API server through its Service
        - {port: 6443, protocol: TCP} # each API server directly
    # Receivers. Add the port of any other one that you configure.
    - ports:
        - {port: 9093, protocol: TCP} # Alertmanager
    - ports:
        - {port: 443, protocol: TCP} # PagerDuty, chat services and heartbeats
        - {port: 465, protocol: TCP} # e-mail with TLS
        - {port: 587, protocol: TCP} # e-mail with STARTTLS
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP} # the DNS pods of OpenShift
        - {port: 5353, protocol: TCP}
