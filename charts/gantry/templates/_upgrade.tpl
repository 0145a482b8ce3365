{{/*
These compare the values with the installed release. "lookup" finds nothing without a cluster, as in "helm template",
and then every step passes.
*/}}

{{/* The options of "cluster init" as a JSON object. Takes the list of its arguments. */}}
{{- define "gantry.options" -}}
{{- $options := dict }}
{{- range . }}
{{- $pair := splitn "=" 2 . }}
{{- $_ := set $options (trimPrefix "--" $pair._0) ($pair._1 | default "true") }}
{{- end }}
{{- toJson $options }}
{{- end }}

{{/*
What an installed StatefulSet was made from, as JSON: the options of "cluster init", and secretName and clusterUser.
Its number of pods would mislead, since "kubectl scale" changes that.
*/}}
{{- define "gantry.installed" -}}
{{- $template := .spec.template }}
{{- $facts := dict "clusterUser" (dig "metadata" "annotations" "gantry/cluster-user" "cluster" $template) }}
{{- range $template.spec.initContainers }}
{{- if eq .name "configure" }}
{{- $facts = merge $facts (include "gantry.options" .args | fromJson) }}
{{- range .env }}
{{- if eq .name "GANTRY_CLUSTER_SECRET" }}{{ $_ := set $facts "secretName" .valueFrom.secretKeyRef.name }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $facts }}
{{- end }}

{{/*
Refuses a step whose preparation the chart cannot see, until the operator confirms it. A confirmation names the
revision, so one that stays in the values allows no later step. Takes root, step and text.
*/}}
{{- define "gantry.confirm" -}}
{{- $revision := int .root.Release.Revision }}
{{- if ne (get (.root.Values.confirm | default dict) .step | int) $revision }}
{{- fail (printf "%s To go on, add --set confirm.%s=%d" .text .step $revision) }}
{{- end }}
{{- end }}
