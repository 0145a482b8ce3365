{{/*
The pod of each server. Its init container writes the server's file with "gantry cluster init", so a cluster has the
same settings here as on machines, and passwords lie only in the Secret and in the pod's memory.
Takes root, part, and kind: namesrv, broker or proxy.
*/}}
{{- define "gantry.pod" -}}
{{- $values := .root.Values }}
{{- $metricsPort := add $values.ports.metrics (get (dict "broker" 0 "namesrv" 1 "proxy" 2) .kind) }}
{{- $nameServers := include "gantry.hosts" (dict "root" .root "parts" (list "namesrv") "count" $values.controllers) }}
{{- $port := printf ":%d" (int $values.ports.namesrv) }}
{{- $extra := get $values .kind | default dict }}
{{- $waitSeconds := int $values.waitForReplicasSeconds }}
metadata:
  labels:
    {{- merge (include "gantry.selector" . | fromYaml) ($extra.podLabels | default dict) | toYaml | nindent 4 }}
  annotations:
    {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString $metricsPort) }}
    {{- merge (deepCopy ($extra.podAnnotations | default dict)) $scrape | toYaml | nindent 4 }}
    {{- if $values.acl.enabled }}
    gantry/cluster-user: {{ include "gantry.clusterUser" .root | quote }}
    {{- end }}
spec:
  {{- with include "gantry.serviceAccount" . }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  # Kubernetes would name variables after the Services, and those could begin with GANTRY_.
  enableServiceLinks: false
  automountServiceAccountToken: false
  # After the wait for other replicas, 150 s cover a handover, the wait until the clients have left, and the stop.
  terminationGracePeriodSeconds: {{ add 150 (eq .kind "proxy" | ternary 0 $waitSeconds) }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
  imagePullSecrets: {{ toJson $values.image.pullSecrets }}
  nodeSelector: {{ toJson $values.nodeSelector }}
  tolerations: {{ toJson $values.tolerations }}
  affinity:
    podAntiAffinity:
      {{- $apart := dict "topologyKey" $values.topologyKey "labelSelector" (dict "matchLabels" (include "gantry.selector" . | fromYaml)) }}
      {{- if and (eq $values.antiAffinity "required") (ne .kind "proxy") }}
      requiredDuringSchedulingIgnoredDuringExecution:
        {{- toYaml (list $apart) | nindent 8 }}
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
        {{- toYaml (list (dict "weight" 100 "podAffinityTerm" $apart)) | nindent 8 }}
      {{- end }}
  initContainers:
    - name: configure
      {{- include "gantry.container" . | nindent 6 }}
      args:
        {{- include "gantry.initArguments" . | nindent 8 }}
      env:
        - name: POD_NAME
          valueFrom: { fieldRef: { fieldPath: metadata.name } }
        {{- if $values.acl.enabled }}
        {{- include "gantry.secretVariable" (dict "root" .root "name" "GANTRY_ADMIN_PASSWORD" "key" "adminPassword") | nindent 8 }}
        {{- include "gantry.secretVariable" (dict "root" .root "name" "GANTRY_CLUSTER_SECRET" "key" "clusterSecret") | nindent 8 }}
        {{- if $values.acl.existingSecret }}
        - { name: GANTRY_CLUSTER_USER, value: {{ include "gantry.clusterUser" .root | quote }} }
        {{- else }}
        {{- /* A pod that restarts before its turn in a rotation must not pair the old user with the new secret. */}}
        {{- include "gantry.secretVariable" (dict "root" .root "name" "GANTRY_CLUSTER_USER" "key" "clusterUser") | nindent 8 }}
        {{- end }}
        {{- end }}
      volumeMounts:
        - { name: conf, mountPath: /etc/gantry }
  containers:
    - name: {{ .kind }}
      {{- include "gantry.container" . | nindent 6 }}
      {{- if eq .kind "namesrv" }}
      args: [namesrv, -c, /etc/gantry/namesrv.conf, --log-json]
      {{- if ge (int $values.controllers) 3 }}
      lifecycle:
        preStop:
          # This waits while the other controllers are one short of a quorum.
          exec:
            command:
              - node
              - --input-type=module
              - -e
              - {{ .root.Files.Get "files/wait-for-quorum.js" | quote }}
              - {{ $nameServers | quote }}
              - {{ $metricsPort | quote }}
              - {{ $waitSeconds | quote }}
      {{- end }}
      {{- else if eq .kind "broker" }}
      # Just after a restart, the pod's DNS name may still stand for its former address.
      args: [broker, -c, /etc/gantry/broker.conf, --advertise, $(POD_IP), --log-json]
      lifecycle:
        preStop:
          exec:
            command: [node, /gantry/dist/lib/gantry.js, cluster, handover, -b, "127.0.0.1:{{ int $values.ports.broker }}", --yes, --wait-for-replicas={{ $waitSeconds }}s]
      {{- else }}
      args: [proxy, -c, /etc/gantry/rmq-proxy.json, --host, 0.0.0.0, --log-json]
      lifecycle:
        preStop:
          # The Service needs a moment until it sends no more clients here.
          exec:
            command: [sleep, "5"]
      {{- end }}
      # With these, the handover and any command of kubectl exec reach the cluster.
      env:
        - name: POD_NAME
          valueFrom: { fieldRef: { fieldPath: metadata.name } }
        - name: POD_IP
          valueFrom: { fieldRef: { fieldPath: status.podIP } }
        - { name: GANTRY_CONFIG_TEMPORARY, value: "true" }
        - name: NAMESRV_ADDR
          value: {{ printf "%s%s" (replace "," (print $port ";") $nameServers) $port | quote }}
        {{- if eq .kind "broker" }}
        # If the hook is refused, as after a change of admin's password, the broker takes the same steps at SIGTERM.
        - { name: GANTRY_STOP_HANDOVER_SECONDS, value: "{{ add 45 (min 60 $waitSeconds) }}" }
        {{- end }}
        {{- if $values.acl.enabled }}
        - { name: ROCKETMQ_ACCESS_KEY, value: admin }
        {{- include "gantry.secretVariable" (dict "root" .root "name" "ROCKETMQ_SECRET_KEY" "key" "adminPassword") | nindent 8 }}
        {{- end }}
        {{- if $values.tls.existingSecret }}
        - { name: GANTRY_TLS, value: "true" }
        # Brokers are reached by their pods' addresses, which no certificate names. So the very certificate is trusted.
        - { name: GANTRY_TLS_CA, value: /etc/gantry-tls/tls.crt }
        {{- end }}
        {{- with $extra.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $extra.extraEnvFrom }}
      envFrom: {{ toJson . }}
      {{- end }}
      ports:
        - { name: {{ .kind }}, containerPort: {{ get $values.ports .kind | int }} }
        - { name: metrics, containerPort: {{ $metricsPort }} }
      # /healthz answers during a long recovery too. The limits allow for a disk that stalls for a while.
      startupProbe:
        httpGet: { path: /healthz, port: metrics }
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 150
      livenessProbe:
        httpGet: { path: /healthz, port: metrics }
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      # A replica is ready when it has caught up. Only then may an update or an eviction stop the next one.
      readinessProbe:
        httpGet: { path: {{ eq .kind "broker" | ternary "/readyz?caughtUp" "/readyz" | quote }}, port: metrics }
        periodSeconds: 2
        timeoutSeconds: 5
        {{- /* The probes make the pauses between two pods, as Kubernetes before 1.34 ignores minReadySeconds here. */}}
        {{- if eq .kind "broker" }}
        successThreshold: 5
        {{- else if eq .kind "namesrv" }}
        # Before the next one stops, DNS must have the new address of this one, and all brokers must have registered.
        initialDelaySeconds: 60
        {{- end }}
      volumeMounts:
        - { name: conf, mountPath: /etc/gantry }
        {{- if ne .kind "proxy" }}
        - { name: data, mountPath: /data }
        {{- end }}
        {{- if $values.tls.existingSecret }}
        - { name: tls, mountPath: /etc/gantry-tls, readOnly: true }
        {{- end }}
        {{- with $extra.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - name: conf
      emptyDir: { medium: Memory, sizeLimit: 4Mi }
    {{- with $values.tls.existingSecret }}
    - name: tls
      secret: { secretName: {{ quote . }} }
    {{- end }}
    {{- with $extra.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}

{{- define "gantry.container" -}}
{{- $image := .root.Values.image -}}
image: {{ printf "%s:%s" $image.repository ($image.tag | default .root.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
resources: {{ get .root.Values.resources .kind | default dict | toJson }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "gantry.initArguments" -}}
{{- $values := .root.Values }}
{{- /*
A changed argument replaces the pod, so each gets only what its own file depends on. A group is named after its place
in the list of hosts. The files of name servers and proxies name no broker, so they get a list that never changes.
*/}}
{{- $groups := list "broker-a" }}
{{- $replicas := 3 }}
{{- if eq .kind "broker" }}
{{- $replicas = int $values.replicas }}
{{- range include "gantry.groups" .root | splitList " " | rest }}
{{- if le . $.part }}{{ $groups = append $groups . }}{{ end }}
{{- end }}
{{- end }}
{{- $hosts := include "gantry.hosts" (dict "root" .root "parts" $groups "count" $replicas) }}
{{- /* A setting that this chart does not know may be one of a newer image, so all servers get it. */}}
{{- $readers := .root.Files.Get "files/settings.yaml" | fromYaml }}
{{- $settings := dict }}
{{- range $key, $value := $values.settings }}
{{- if has $.kind (get $readers $key | default (list $.kind)) }}{{ $_ := set $settings $key $value }}{{ end }}
{{- end }}
{{- if and $values.dashboard (eq .kind "broker") }}{{ $settings = merge $settings (dict "gantryDashboardPort" "8082") }}{{ end }}
{{- if and $values.external.host (eq .kind "proxy") }}{{ $_ := set $settings "remotingAccessAddr" $values.external.host }}{{ end -}}
- cluster
- init
- --hosts={{ $hosts }}
- --controllers={{ include "gantry.hosts" (dict "root" .root "parts" (list "namesrv") "count" $values.controllers) }}
- --replicas={{ $replicas }}
{{- if eq .kind "proxy" }}
# All proxies have the same file, so each takes that of the first machine.
- --only={{ splitList "," $hosts | first }}
{{- else }}
- --only=$(POD_NAME).{{ include "gantry.domain" .root }}
{{- end }}
- --out=/etc/gantry
- --force
- --store=/data
- --listen=0.0.0.0
- --port={{ int $values.ports.broker }}
- --namesrv-port={{ int $values.ports.namesrv }}
- --controller-port={{ int $values.ports.controller }}
- --proxy-port={{ int $values.ports.proxy }}
- --metrics-port={{ int $values.ports.metrics }}
{{- if $values.acl.enabled }}
- --acl
{{- end }}
{{- if $values.tls.existingSecret }}
- --tls=/etc/gantry-tls
{{- end }}
{{- range $key, $value := $settings }}
{{- /* Helm would print a large number as 1.073741824e+09, and Kubernetes reads $( as the start of a variable. */}}
- {{ printf "--set=%s=%s" $key (kindIs "string" $value | ternary $value (toJson $value)) | replace "$" "$$" | quote }}
{{- end }}
{{- end }}
