apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "vltava.metadata" (list . "") | nindent 2 }}
data:
  vltava.json: |
    {{- include "vltava.configFile" . | nindent 4 }}
