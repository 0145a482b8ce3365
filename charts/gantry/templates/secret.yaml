{{- $acl := .Values.acl }}
{{- if and (not $acl.enabled) (or $acl.existingSecret $acl.adminPassword $acl.clusterSecret) }}
{{- fail "acl has a secret, but acl.enabled is false, so nobody would be asked for it" }}
{{- end }}
{{- $user := include "gantry.clusterUser" . }}
{{- $data := dict }}
{{- if and $acl.enabled (not $acl.existingSecret) }}
{{- $data = dict "clusterUser" (b64enc $user) }}
{{- range $key := list "adminPassword" "clusterSecret" }}
{{- $_ := set $data $key (get $acl $key | required (printf "acl.enabled needs acl.existingSecret or acl.%s" $key) | b64enc) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "gantry.metadata" (dict "root" . "name" "acl") | nindent 2 }}
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}

{{- /* The brokers own the passwords, and a Secret only seeds them. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-namesrv" (include "gantry.name" .)) }}
{{- $old := include "gantry.installed" . | fromJson }}
{{- if and $acl.enabled $old.secretName }}
{{- $before := (lookup "v1" "Secret" $.Release.Namespace $old.secretName).data }}
{{- $after := $data }}
{{- with $acl.existingSecret }}{{ $after = (lookup "v1" "Secret" $.Release.Namespace .).data }}{{ end }}
{{- if ne $user $old.clusterUser }}
{{- $text := printf "The servers' new user must exist. First run 'gantry users create %s --super true', with the new clusterSecret as its password." $user }}
{{- include "gantry.confirm" (dict "root" $ "step" "clusterUser" "text" $text) }}
{{- else if and $before $after (ne $before.clusterSecret $after.clusterSecret) }}
{{- $text := "A pod with another clusterSecret is locked out. To rotate it, change acl.clusterUser too. Go on only if this restores the secret that the running servers have." }}
{{- include "gantry.confirm" (dict "root" $ "step" "clusterSecret" "text" $text) }}
{{- end }}
{{- if and $before $after (ne $before.adminPassword $after.adminPassword) }}
{{- $text := "A new adminPassword does not change the user. First run 'gantry users set admin --new-password'." }}
{{- include "gantry.confirm" (dict "root" $ "step" "adminPassword" "text" $text) }}
{{- end }}
{{- end }}
{{- end }}
