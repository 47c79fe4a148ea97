{{/*
The pod of a CronJob. Takes a dict of
  root: the chart's context
  name: backup or defrag, which is also the key of its values
  args, mounts, volumes: lists of what only this job has

A job with `endpoints` connects to those. Any other job reads the agent's configuration.
*/}}
{{- define "etcdscope.jobPod" -}}
{{- $ := .root -}}
{{- $job := get $.Values .name -}}
{{- $inherits := not $job.endpoints -}}
{{- $args := .args -}}
{{- $mounts := .mounts | default list -}}
{{- $volumes := .volumes | default list -}}
{{- $certificate := $job.clientSecret -}}
{{- $folder := "/run/etcdscope/etcd" -}}
{{- $kubernetes := false -}}
{{- $user := include "etcdscope.userValues" . | fromJson -}}

{{- if $inherits -}}
  {{- $kubernetes = include "etcdscope.jobUsesKubernetes" . -}}
  {{- $args = append $args "--config=/etc/etcdscope/etcdscope.toml" -}}
  {{- with $job.cluster }}{{ $args = append $args (printf "--cluster=%s" .) }}{{ end -}}
  {{- $mounts = append $mounts (dict "name" "config" "mountPath" "/etc/etcdscope" "readOnly" true) -}}
  {{- $volumes = concat $volumes (include "etcdscope.configVolume" $ | fromYamlArray) -}}
  {{- if $.Values.etcdClientSecrets -}}
    {{- $mounts = append $mounts (dict "name" "etcd-client" "mountPath" $folder "readOnly" true) -}}
    {{- $volumes = concat $volumes (include "etcdscope.clientVolume" $ | fromYamlArray) -}}
  {{- end -}}
  {{- /* The default stands for the cluster's certificate. Another one replaces it. */ -}}
  {{- if eq (toString $certificate) "etcdscope-etcd-client" }}{{ $certificate = "" }}{{ end -}}
  {{- $folder = "/run/etcdscope/job" -}}
{{- else if $job.cluster -}}
  {{- fail (printf "%s: set either %s.cluster or %s.endpoints" .name .name .name) -}}
{{- else -}}
  {{- $args = append $args (printf "--endpoints=%s" (join "," $job.endpoints)) -}}
{{- end -}}

{{- with $certificate -}}
  {{- $name := ternary "job-client" "etcd-client" $inherits -}}
  {{- $args = concat $args (list (printf "--cacert=%s/ca.crt" $folder) (printf "--cert=%s/tls.crt" $folder) (printf "--key=%s/tls.key" $folder)) -}}
  {{- $mounts = append $mounts (dict "name" $name "mountPath" $folder "readOnly" true) -}}
  {{- $volumes = append $volumes (dict "name" $name "secret" (dict "secretName" . "defaultMode" 0440)) -}}
{{- end -}}

metadata:
  # Not the agent's labels, which its Service and PodDisruptionBudget select.
  labels:
    app.kubernetes.io/name: etcdscope-{{ .name }}
    app.kubernetes.io/instance: {{ $.Release.Name | quote }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: {{ not (not $kubernetes) }}
  {{- with $job.serviceAccount | default (and $kubernetes (include "etcdscope.jobAccount" $)) }}
  serviceAccountName: {{ . | quote }}
  {{- end }}
  enableServiceLinks: false
  {{- with $.Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . | quote }}
    {{- end }}
  {{- end }}
  {{- $tolerations := $.Values.tolerations }}
  {{- if $.Values.controlPlane }}
  {{- $role := "node-role.kubernetes.io/control-plane" }}
  affinity:
    {{- include "etcdscope.controlPlaneAffinity" $ | nindent 4 }}
  {{- $tolerations = append $tolerations (dict "key" $role "operator" "Exists" "effect" "NoSchedule") }}
  {{- end }}
  nodeSelector: {{ toJson $.Values.nodeSelector }}
  tolerations: {{ toJson $tolerations }}
  securityContext:
    runAsNonRoot: true
    {{- if not $.Values.openshift }}
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    {{- end }}
    {{- if eq .name "backup" }}
    fsGroupChangePolicy: OnRootMismatch # keeps the mode of earlier snapshots
    {{- end }}
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: {{ .name }}
      image: {{ printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
      imagePullPolicy: {{ $.Values.image.pullPolicy }}
      args:
        {{- toYaml (concat $args $user.args) | nindent 8 }}
      {{- with $user.env }}
      env:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $job.envSecret }}
      envFrom:
        - secretRef: {name: {{ . | quote }}}
      {{- end }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      resources:
        {{- toYaml $.Values.resources | nindent 8 }}
      {{- with concat $mounts ($.Values.extraVolumeMounts | default list) }}
      volumeMounts:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  {{- with concat $volumes ($.Values.extraVolumes | default list) }}
  volumes:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end -}}
