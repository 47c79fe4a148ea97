# A StatefulSet, because only one process may write a history. A Deployment's rolling update starts the
# new pod beside the old one on the same volume; a StatefulSet ends the old one first, and gives every
# replica a volume of its own.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcdscope
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
spec:
  serviceName: etcdscope
  replicas: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: etcdscope}
  template:
    metadata:
      labels: {app.kubernetes.io/name: etcdscope}
    spec:
      serviceAccountName: etcdscope
      automountServiceAccountToken: true
      enableServiceLinks: false
      # `serve` ends within 5 s of SIGTERM.
      terminationGracePeriodSeconds: 10
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: etcdscope
          image: etcdscope
          args:
            - serve
            - --config=/etc/etcdscope/etcdscope.toml
            - --listen=0.0.0.0:2390
            - --data-dir=/var/lib/etcdscope
            - --token-file=/run/etcdscope/token/token
          env:
            # Every pod has 64 MiB there. An emptyDir would block `kubectl drain`.
            - {name: TMPDIR, value: /dev/shm}
          ports:
            - {name: http, containerPort: 2390}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # Sized for one three-member cluster; docs/benchmarks.md has the measurements. There is no CPU
          # limit, because throttling delays detection (the agent reports it as monitor-starved).
          resources:
            requests: {cpu: 200m, memory: 192Mi}
            limits: {memory: 256Mi}
          # /healthz fails if the agent has evaluated no cluster for 30 s. An etcd outage does not fail the
          # probe, because restarting the agent would not help.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            failureThreshold: 60
          readinessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 5
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcdscope}
            - {name: config, mountPath: /etc/etcdscope, readOnly: true}
            - {name: token, mountPath: /run/etcdscope/token, readOnly: true}
            - {name: etcd-client, mountPath: /run/etcdscope/etcd, readOnly: true}
            - {name: kubelet-token, mountPath: /run/etcdscope/kubelet, readOnly: true}
      volumes:
        - name: config
          secret: {secretName: etcdscope, defaultMode: 0440}
        - name: token
          secret: {secretName: etcdscope-token, defaultMode: 0440}
        - name: etcd-client
          secret: {secretName: etcdscope-etcd-client, defaultMode: 0440}
        - name: kubelet-token
          secret: {secretName: etcdscope-kubelet, defaultMode: 0440, optional: true}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        # The history of a three-member cluster takes 0.5 GB (docs/benchmarks.md).
        resources:
          requests: {storage: 2Gi}
