{{- $part := dict "root" . "name" "pods" -}}
# This gives each pod a DNS name, also before it is ready: servers must find each other to become so.
apiVersion: v1
kind: Service
metadata:
  {{- include "gantry.metadata" $part | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "gantry.selector" $part | nindent 4 }}
