{{- $part := dict "root" . "part" "proxy" "kind" "proxy" }}
{{- $external := .Values.external }}
{{- $port := int .Values.ports.proxy }}
{{- if and $external.type (not .Values.proxies) }}{{ fail "external.type needs proxies" }}{{ end }}
{{- if and $external.type (not $external.host) }}{{ fail "external.type needs external.host, the name or address under which clients reach it" }}{{ end }}
{{- if .Values.proxies }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "gantry.metadata" $part | nindent 2 }}
spec:
  replicas: {{ int .Values.proxies }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels:
      {{- include "gantry.selector" $part | nindent 6 }}
  template:
    {{- include "gantry.pod" $part | trim | nindent 4 }}
---
{{ include "gantry.budget" $part }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "gantry.metadata" $part | nindent 2 }}
  annotations: {{ toJson $external.annotations }}
spec:
  type: {{ $external.type | default "ClusterIP" }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "gantry.selector" $part | nindent 4 }}
  # A proxy tells clients of the remoting protocol its own port, so the port outside must have the same number.
  ports:
    - name: proxy
      port: {{ $port }}
      targetPort: proxy
      {{- if eq $external.type "NodePort" }}
      {{- if or (lt $port 30000) (gt $port 32767) }}{{ fail "with NodePort, ports.proxy must be from 30000 to 32767" }}{{ end }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
