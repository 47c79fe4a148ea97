# The agent. Nothing secret belongs here: the chart refuses passwords and tokens, and takes the names of
# Secrets that you make. docs/deploy.md tells how.

image:
  repository: "" # required: no image is published, so build and push one (docs/deploy.md)
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

# Two make a pair on two nodes, each with a history of its own; Alertmanager makes one of what both tell.
replicas: 1

# From 2 on: so many pods share the clusters, each by --shard. Another release shows them on one page, with
# config.agent.agents (docs/deploy.md).
shards: 1

# etcdscope.toml as YAML: which clusters are watched, limits, and whom to tell. For example:
#   clusters:
#     prod:
#       in-cluster: true # Kubernetes says where etcd is, and is watched as well; of another cluster:
#       # endpoints: ["https://10.0.0.1:2379"] # one is enough, the other members are found
#       cacert: /run/etcdscope/etcd/ca.crt
#       cert: /run/etcdscope/etcd/tls.crt
#       key: /run/etcdscope/etcd/tls.key
#   agent:
#     alertmanager: ["http://alertmanager-operated.monitoring:9093"]
config: {}

# Or a Secret of yours that has it under the key etcdscope.toml, where a webhook's URL is secret.
configSecret: ""

# Your Secret with the token for the page and /metrics.
token:
  secret: etcdscope-token
  key: token
  writeKey: "" # the key of a second token in it, which may also create silences

# Your Secrets with client certificates of etcd. Of one name, its files lie in /run/etcdscope/etcd; of
# several, in a folder of the Secret's name there. None ([]): etcd asks for no certificate.
etcdClientSecrets: [etcdscope-etcd-client]

# What in-cluster needs: to read nodes, leases, static pods, namespaces, CronJobs and the kinds that there
# are. Not needed where every cluster has endpoints.
rbac:
  create: true

# On control-plane nodes: nearest to etcd.
controlPlane: false

persistence:
  enabled: true # without, history lives as long as the pod
  size: 2Gi # 0.3 GB are used for a cluster of three
  storageClass: "" # the default one

# Measured: 95 MB and 5 % of a core for a cluster of three. No limit of CPU: a throttled monitor sees late.
resources:
  requests: {cpu: 200m, memory: 192Mi}
  limits: {memory: 256Mi}

networkPolicy:
  enabled: true
  # Namespaces that may read: kubectl label namespace monitoring etcdscope/reader=true
  readers:
    matchLabels: {etcdscope/reader: "true"}
  # Addresses of etcd's members and of the API servers, such as 10.0.0.0/24; [] is any, by port alone.
  etcdCidrs: []
  apiServerCidrs: []
  # Whom else it may call: rules as they stand in a NetworkPolicy.
  extraEgress: []

serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

# A CronJob that runs `etcdscope defrag --yes` for one cluster. See docs/operations.md.
defrag:
  enabled: false
  schedule: "0 3 * * 0"
  timeZone: Etc/UTC
  endpoints: [] # one is enough
  clientSecret: etcdscope-etcd-client # with ca.crt, tls.crt and tls.key; "" without TLS
  envSecret: "" # with ETCDCTL_USER and ETCDCTL_PASSWORD, if authentication is on
  extraArgs: []

extraArgs: [] # more flags of `etcdscope serve`
nodeSelector: {}
tolerations: []

# A CronJob that runs `etcdscope backup save` for one cluster. See docs/backup.md.
backup:
  enabled: false
  schedule: "0 */6 * * *"
  timeZone: Etc/UTC
  endpoints: [] # list all members, so that one may be down
  claim: "" # an existing PersistentVolumeClaim, or:
  s3: "" # s3://BUCKET/PREFIX
  keep: 28
  clientSecret: etcdscope-etcd-client # with ca.crt, tls.crt and tls.key; "" without TLS
  envSecret: "" # with AWS_* variables, ETCDCTL_USER and ETCDCTL_PASSWORD
  serviceAccount: "" # one that has an IAM role, instead of keys
  extraArgs: []
