{{- /* "helm upgrade --reuse-values" does not add the defaults of a newer chart. */}}
{{- $policy := .Values.networkPolicy | default dict }}
{{- if dig "enabled" true $policy }}
{{- $ports := .Values.ports }}
{{- $dashboard := get .Values.settings "gantryDashboardPort" | default 8082 }}
{{- range $part := include "gantry.groups" . | splitList " " | concat (list "namesrv") }}
{{- $own := dict "root" $ "part" $part }}
{{- $isBroker := ne $part "namesrv" }}
{{- $open := $isBroker | ternary (list $ports.broker (sub $ports.broker 2) $ports.metrics $dashboard) (list $ports.namesrv (add1 $ports.metrics)) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "gantry.metadata" $own | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "gantry.selector" $own | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # A policy closes every port that it does not name.
    - ports:
        {{- range concat $open ($policy.extraPorts | default list) }}
        - { protocol: TCP, port: {{ int . }} }
        {{- end }}
    - ports:
        - { protocol: TCP, port: {{ $isBroker | ternary (add1 $ports.broker) (int $ports.controller) }} }
      from:
        - podSelector:
            matchLabels:
              {{- include "gantry.selector" ($isBroker | ternary $own (dict "root" $)) | nindent 14 }}
        {{- if not $isBroker }}
        {{- with $policy.controllerClients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- end }}
{{- end }}
{{- end }}
