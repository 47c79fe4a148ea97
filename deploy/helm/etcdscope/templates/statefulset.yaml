# A StatefulSet, because only one process may write a history, so each replica needs its own volume.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "etcdscope.metadata" . | nindent 2 }}
spec:
  serviceName: {{ include "etcdscope.name" . }}
  replicas: {{ include "etcdscope.pods" . }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "etcdscope.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "etcdscope.selector" . | nindent 8 }}
      annotations:
        # A restart also applies what a reload cannot: variables, flags, and keys such as workers.
        checksum/config: {{ include "etcdscope.checksum" . }}
    spec:
      serviceAccountName: {{ include "etcdscope.name" . }}
      automountServiceAccountToken: {{ not (empty (include "etcdscope.agentUsesKubernetes" .)) }}
      # The variables of Services give an agent its partner's address.
      enableServiceLinks: {{ not (empty (include "etcdscope.isPair" .)) }}
      {{- if eq (toString .Values.dnsPolicy) "Default" }}
      dnsPolicy: Default
      {{- end }}
      # `serve` ends within 5 s of SIGTERM.
      terminationGracePeriodSeconds: 10
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- if .Values.controlPlane }}
      priorityClassName: system-cluster-critical
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if or .Values.controlPlane .Values.tolerations }}
      tolerations:
        {{- if .Values.controlPlane }}
        - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
        {{- end }}
        {{- with .Values.tolerations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      {{- $several := gt (int (include "etcdscope.pods" .)) 1 }}
      {{- if or .Values.controlPlane $several }}
      affinity:
        {{- if .Values.controlPlane }}
        {{- include "etcdscope.controlPlaneAffinity" . | nindent 8 }}
        {{- end }}
        {{- if $several }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  {{- include "etcdscope.selector" . | nindent 18 }}
              topologyKey: kubernetes.io/hostname
        {{- end }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        {{- if not .Values.openshift }}
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        {{- end }}
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: etcdscope
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            - --config=/etc/etcdscope/etcdscope.toml
            - --listen=0.0.0.0:2390
            - --data-dir=/var/lib/etcdscope
            - --token-file=/run/etcdscope/token/token
            {{- if .Values.token.writeKey }}
            - --write-token-file=/run/etcdscope/token/write-token
            {{- end }}
            {{- if (.Values.tls).secret }}
            - --listen-cert=/run/etcdscope/tls/tls.crt
            - --listen-key=/run/etcdscope/tls/tls.key
            {{- end }}
            {{- if gt (int .Values.shards) 1 }}
            - --shard=auto/{{ .Values.shards }}
            {{- end }}
            {{- if (.Values.config.agent).agents }}
            - --agents-token-file=/run/etcdscope/token/{{ if .Values.token.writeKey }}write-{{ end }}token
            {{- end }}
            {{- range (include "etcdscope.userValues" (dict "root" . "name" "agent") | fromJson).args }}
            - {{ . | quote }}
            {{- end }}
          env:
            {{- include "etcdscope.env" . | nindent 12 }}
          ports:
            - {name: http, containerPort: 2390}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          # /healthz fails if the agent has evaluated no cluster for 30 s. An etcd outage does not fail the
          # probe, because restarting the agent would not help.
          startupProbe:
            httpGet: {path: /healthz, port: http{{ if (.Values.tls).secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 1
            failureThreshold: 60
          readinessProbe:
            httpGet: {path: /healthz, port: http{{ if (.Values.tls).secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 5
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: http{{ if (.Values.tls).secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcdscope}
            - {name: config, mountPath: /etc/etcdscope, readOnly: true}
            - {name: token, mountPath: /run/etcdscope/token, readOnly: true}
            {{- if .Values.etcdClientSecrets }}
            - {name: etcd-client, mountPath: /run/etcdscope/etcd, readOnly: true}
            {{- end }}
            {{- if include "etcdscope.agentHasRoles" . }}
            - {name: kubelet-token, mountPath: /run/etcdscope/kubelet, readOnly: true}
            {{- end }}
            {{- if (.Values.tls).secret }}
            - {name: listen-tls, mountPath: /run/etcdscope/tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "etcdscope.configVolume" . | nindent 8 }}
        - name: token
          secret:
            secretName: {{ .Values.token.secret }}
            defaultMode: 0440
            items:
              - {key: {{ .Values.token.key }}, path: token}
              {{- with .Values.token.writeKey }}
              - {key: {{ . | quote }}, path: write-token}
              {{- end }}
        {{- if .Values.etcdClientSecrets }}
        {{- include "etcdscope.clientVolume" . | nindent 8 }}
        {{- end }}
        {{- if include "etcdscope.agentHasRoles" . }}
        - name: kubelet-token
          secret: {secretName: {{ include "etcdscope.name" . }}-kubelet, defaultMode: 0440, optional: true}
        {{- end }}
        {{- with (.Values.tls).secret }}
        - name: listen-tls
          secret: {secretName: {{ . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {sizeLimit: {{ .Values.persistence.size }}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
  {{- end }}
