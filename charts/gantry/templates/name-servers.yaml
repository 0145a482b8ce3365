{{- $part := dict "root" . "part" "namesrv" "kind" "namesrv" "size" .Values.storage.controller }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-namesrv" (include "gantry.name" .)) }}
{{- $old := include "gantry.installed" . | fromJson }}
{{- $new := include "gantry.options" (include "gantry.initArguments" $part | fromYamlArray) | fromJson }}
{{- $before := splitList "," $old.controllers | len }}
{{- $step := sub $.Values.controllers $before }}
{{- if eq $step 1 }}
{{- $text := printf "Before a controller is added, 'gantry controllers' must list all %d present ones. When the new pod runs, run 'gantry controllers add n%d %s:%d'." $before $before (splitList "," $new.controllers | last) (int $.Values.ports.controller) }}
{{- include "gantry.confirm" (dict "root" $ "step" "controllers" "text" $text) }}
{{- else if eq $step -1 }}
{{- $text := printf "A removed controller still counts for the quorum. First run 'gantry controllers delete n%d'." (sub $before 1) }}
{{- include "gantry.confirm" (dict "root" $ "step" "controllers" "text" $text) }}
{{- else if ne $step 0 }}
{{- fail (printf "controllers is %d, and may change only by one at a time. Otherwise new ones could elect each other, or the rest lose their quorum." $before) }}
{{- end }}
{{- $changed := list }}
{{- range $option, $value := dict "acl" "acl.enabled" "tls" "tls.existingSecret" "namesrv-port" "ports.namesrv" "controller-port" "ports.controller" "only" "clusterDomain" }}
{{- if ne (get $old $option) (get $new $option) }}{{ $changed = append $changed $value }}{{ end }}
{{- end }}
{{- if $changed }}
{{- $text := printf "With this change of %s, new pods do not reach old ones. Sends fail until you have deleted all old pods." (join " and " $changed) }}
{{- include "gantry.confirm" (dict "root" $ "step" "outage" "text" $text) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "gantry.metadata" $part | nindent 2 }}
spec:
  serviceName: {{ include "gantry.name" . }}-pods
  replicas: {{ int .Values.controllers }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "gantry.selector" $part | nindent 6 }}
  template:
    {{- include "gantry.pod" $part | trim | nindent 4 }}
  volumeClaimTemplates:
    {{- include "gantry.claim" $part | nindent 4 }}
---
{{ include "gantry.budget" $part }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "gantry.metadata" $part | nindent 2 }}
spec:
  selector:
    {{- include "gantry.selector" $part | nindent 4 }}
  ports:
    - { name: namesrv, port: {{ int .Values.ports.namesrv }}, targetPort: namesrv }
