{{- /* Renders nothing. It holds the checks that values.schema.json cannot express, or not with a remedy. */ -}}
{{- include "vltava.checkValues" . -}}
{{- include "vltava.checkGateway" . -}}
{{- include "vltava.checkConfig" . -}}
{{- include "vltava.checkSecrets" . -}}
{{- include "vltava.checkUpgrade" . -}}
