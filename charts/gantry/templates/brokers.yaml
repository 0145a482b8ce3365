{{- $removed := list }}
{{- range $at, $letter := splitList "" "abcdefghijklmnopqrstuvwxyz" }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace (printf "%s-broker-%s" (include "gantry.name" $) $letter) }}
{{- if ge $at (int $.Values.brokers) }}
{{- $removed = append $removed (printf "'gantry cluster drain -b broker-%s --yes'" $letter) }}
{{- else if lt (int $.Values.replicas) (int (include "gantry.installed" . | fromJson).replicas) }}
{{- $text := "The last pods of each group stop together, so hand over to its first pod beforehand. With fewer than three replicas, sends fail while the others are replaced." }}
{{- include "gantry.confirm" (dict "root" $ "step" "replicas" "text" $text) }}
{{- end }}
{{- end }}
{{- end }}
{{- if $removed }}
{{- $text := printf "Nobody can read the messages of a removed group. First run %s." (join " and " $removed) }}
{{- include "gantry.confirm" (dict "root" $ "step" "brokers" "text" $text) }}
{{- end }}
{{- range $group := include "gantry.groups" . | splitList " " }}
{{- $part := dict "root" $ "part" $group "kind" "broker" "size" $.Values.storage.broker }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "gantry.metadata" $part | nindent 2 }}
spec:
  serviceName: {{ include "gantry.name" $ }}-pods
  replicas: {{ int $.Values.replicas }}
  # After a stop of all, no replica is ready before it has compared its log with the others. So they start together.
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
{{- end }}
