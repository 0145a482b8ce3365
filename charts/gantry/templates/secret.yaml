{{- $acl := .Values.acl }}
{{- if and (not $acl.enabled) (or $acl.existingSecret $acl.adminPassword $acl.clusterSecret) }}
{{- fail "acl has a secret, but acl.enabled is false, so nobody would be asked for it" }}
{{- end }}
{{- if and $acl.enabled (not $acl.existingSecret) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "gantry.metadata" (dict "root" . "name" "acl") | nindent 2 }}
data:
  adminPassword: {{ required "acl.enabled needs acl.existingSecret or acl.adminPassword" $acl.adminPassword | b64enc | quote }}
  clusterSecret: {{ required "acl.enabled needs acl.existingSecret or acl.clusterSecret" $acl.clusterSecret | b64enc | quote }}
{{- end }}
