{{/* The longest name made from this, that of a broker's StatefulSet, must stay within 52 characters. */}}
{{- define "gantry.name" -}}
{{- if gt (len .Release.Name) 43 }}{{ fail "the name of the release may have at most 43 characters" }}{{ end -}}
{{ .Release.Name }}
{{- end }}

{{/* The names of the broker groups, with spaces between them. */}}
{{- define "gantry.groups" -}}
{{- range $at := until (int .Values.brokers) }}{{ if $at }} {{ end }}broker-{{ substr $at (add1 $at | int) "abcdefghijklmnopqrstuvwxyz" }}{{ end }}
{{- end }}

{{/* What follows a pod's name in its DNS name. */}}
{{- define "gantry.domain" -}}
{{ include "gantry.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS names of the pods of some StatefulSets, with commas. Takes root, parts and count. */}}
{{- define "gantry.hosts" -}}
{{- $hosts := list }}
{{- range $part := .parts }}
{{- range $at := until (int $.count) }}
{{- $hosts = append $hosts (printf "%s-%s-%d.%s" (include "gantry.name" $.root) $part $at (include "gantry.domain" $.root)) }}
{{- end }}
{{- end }}
{{- join "," $hosts }}
{{- end }}

{{/* The templates below take root, and part: namesrv, proxy, or the name of a broker group. */}}
{{- define "gantry.selector" -}}
app.kubernetes.io/name: gantry
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
{{- with .part }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{- define "gantry.metadata" -}}
name: {{ include "gantry.name" .root }}-{{ .name | default .part }}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- include "gantry.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- end }}

{{- define "gantry.budget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "gantry.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "gantry.selector" . | nindent 6 }}
{{- end }}

{{/* Takes size too. */}}
{{- define "gantry.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: data
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .root.Values.storage.className }}
    storageClassName: {{ . | quote }}
    {{- end }}
    resources:
      requests:
        storage: {{ .size | quote }}
{{- end }}

{{/* "helm upgrade --reuse-values" does not add the defaults of a newer chart. */}}
{{- define "gantry.clusterUser" -}}
{{ .Values.acl.clusterUser | default "cluster" }}
{{- end }}

{{/* A variable whose value is a key of the Secret for access control. Takes root, name and key. */}}
{{- define "gantry.secretVariable" -}}
- name: {{ .name }}
  valueFrom:
    secretKeyRef:
      name: {{ .root.Values.acl.existingSecret | default (printf "%s-acl" (include "gantry.name" .root)) | quote }}
      key: {{ .key }}
{{- end }}

{{/* The name of the service account, or nothing for the namespace's default. Takes root and kind. */}}
{{- define "gantry.serviceAccount" -}}
{{- $account := (get .root.Values .kind | default dict).serviceAccount | default dict -}}
{{ $account.name | default ($account.create | default false | ternary (printf "%s-%s" (include "gantry.name" .root) .kind) "") }}
{{- end }}
