{{- /*
The Secrets that the values do not name. They outlive the release, as the volume claims do, and `lookup` finds them again. Without a
cluster, as in `helm template`, every run generates new ones. Kubernetes then refuses to overwrite those that are immutable.
*/ -}}
{{- $name := include "vltava.fullname" . -}}
{{- $namespace := .Release.Namespace -}}

{{- if not .Values.clusterSecret.existingSecret }}
{{- $kept := lookup "v1" "Secret" $namespace (include "vltava.clusterSecretName" .) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "vltava.metadata" (list . "-cluster-secret") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{ quote .Values.clusterSecret.secretKey }}: {{ dig "data" .Values.clusterSecret.secretKey (randAlphaNum 48 | b64enc) $kept | quote }}
{{- end }}

{{- if and .Values.auth.enabled (not .Values.auth.admin.existingSecret) }}
{{- $kept := lookup "v1" "Secret" $namespace (include "vltava.adminSecretName" .) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "vltava.metadata" (list . "-admin") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{ quote .Values.auth.admin.secretKey }}: {{ dig "data" .Values.auth.admin.secretKey (randAlphaNum 32 | b64enc) $kept | quote }}
{{- end }}

{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $validDays := 3650 }}
{{- $keptCa := lookup "v1" "Secret" $namespace (print $name "-ca") }}
{{- $ca := dict }}
{{- if $keptCa }}
{{- $ca = buildCustomCert (get $keptCa.data "tls.crt") (get $keptCa.data "tls.key") }}
{{- else }}
{{- $ca = genCA (print $name "-ca") $validDays }}
{{- end }}
{{- $names := include "vltava.certificateNames" . }}
{{- $kept := lookup "v1" "Secret" $namespace (include "vltava.tlsSecretName" .) }}
{{- $data := $kept.data }}
{{- /* New names need a new certificate from the same CA. The brokers load it without a restart. */}}
{{- if or (ne $names (dig "metadata" "annotations" "vltava/names" "" $kept)) (ne (b64enc $ca.Cert) (dig "data" "ca.crt" "" $kept)) }}
{{- $addresses := list }}
{{- $hosts := list }}
{{- range splitList "," $names }}
{{- if regexMatch "^[0-9.]+$" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $hosts = append $hosts . }}{{ end }}
{{- end }}
{{- $certificate := genSignedCert $name $addresses $hosts $validDays $ca }}
{{- $data = dict "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- end }}
---
# No pod mounts this Secret, so the key of the CA stays off the brokers.
apiVersion: v1
kind: Secret
metadata:
  {{- include "vltava.metadata" (list . "-ca") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
immutable: true
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "vltava.metadata" (list . "-tls") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    vltava/names: {{ quote $names }}
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
{{- if and (.Values.gateway).enabled .Values.gateway.tls.enabled (not .Values.gateway.tls.existingSecret) }}
{{- $host := include "vltava.gatewayHost" . }}
{{- $kept := lookup "v1" "Secret" $namespace (include "vltava.gatewayTlsSecretName" .) }}
{{- $data := $kept.data }}
{{- if or (ne $host (dig "metadata" "annotations" "vltava/names" "" $kept)) (ne (b64enc $ca.Cert) (dig "data" "ca.crt" "" $kept)) }}
{{- $service := print $name "-gateway" }}
{{- $certificate := genSignedCert $service nil (list $host (printf "%s.%s.svc" $service $namespace) (print $service "." $namespace) $service) $validDays $ca }}
{{- $data = dict "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "vltava.metadata" (list . "-gateway-tls") | nindent 2 }}
  annotations:
    vltava/names: {{ quote $host }}
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
