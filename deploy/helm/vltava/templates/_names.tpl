{{/* The names, labels and addresses that several templates share. */}}

{{- define "vltava.fullname" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-vltava" .Release.Name) (contains "vltava" .Release.Name)) -}}
{{- end -}}

{{- define "vltava.selectorLabels" -}}
app.kubernetes.io/name: vltava
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Another name than the brokers', so that their Services, disruption budget and anti-affinity select no gateway. */}}
{{- define "vltava.gatewayLabels" -}}
app.kubernetes.io/name: vltava-gateway
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "vltava.labels" -}}
{{ include "vltava.selectorLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* Takes the root context and a suffix for the name. */}}
{{- define "vltava.metadata" -}}
{{- $root := index . 0 -}}
name: {{ print (include "vltava.fullname" $root) (index . 1) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "vltava.labels" $root | nindent 2 }}
{{- end -}}

{{- define "vltava.clusterSecretName" -}}
{{- .Values.clusterSecret.existingSecret | default (printf "%s-cluster-secret" (include "vltava.fullname" .)) -}}
{{- end -}}

{{- define "vltava.adminSecretName" -}}
{{- .Values.auth.admin.existingSecret | default (printf "%s-admin" (include "vltava.fullname" .)) -}}
{{- end -}}

{{- define "vltava.tlsSecretName" -}}
{{- .Values.tls.existingSecret | default (printf "%s-tls" (include "vltava.fullname" .)) -}}
{{- end -}}

{{- define "vltava.gatewayTlsSecretName" -}}
{{- .Values.gateway.tls.existingSecret | default (printf "%s-gateway-tls" (include "vltava.fullname" .)) -}}
{{- end -}}

{{- define "vltava.image" -}}
{{- printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- end -}}

{{- define "vltava.scheme" -}}
{{- ternary "wss" "ws" .Values.tls.enabled -}}
{{- end -}}

{{- define "vltava.bootstrapHost" -}}
{{- printf "%s.%s.svc.%s" (include "vltava.fullname" .) .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{/* The DNS name of a pod is its name, a dot and this domain. */}}
{{- define "vltava.podDomain" -}}
{{- printf "%s-headless.%s.svc.%s" (include "vltava.fullname" .) .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{- define "vltava.gatewayHost" -}}
{{- printf "%s-gateway.%s.svc.%s" (include "vltava.fullname" .) .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{/* The URLs of the pods that always exist, separated by commas. */}}
{{- define "vltava.controllerUrls" -}}
{{- $urls := list -}}
{{- range $id := until (int .Values.controllers) -}}
  {{- $urls = append $urls (printf "%s://%s-%d.%s:7101" (include "vltava.scheme" $) (include "vltava.fullname" $) $id (include "vltava.podDomain" $)) -}}
{{- end -}}
{{- join "," $urls -}}
{{- end -}}

{{/* The subject alternative names of the brokers' certificate, separated by commas. Wildcards keep them the same when the cluster is scaled. */}}
{{- define "vltava.certificateNames" -}}
{{- $name := include "vltava.fullname" . -}}
{{- $inNamespace := printf "%s.%s" $name .Release.Namespace -}}
{{- $names := list (printf "*.%s" (include "vltava.podDomain" .)) (include "vltava.bootstrapHost" .) (printf "%s.svc" $inNamespace) $inNamespace $name -}}
{{- with .Values.external -}}
  {{- if .enabled -}}
    {{- $names = append $names (ternary .host (printf "*.%s" .domain) (eq .type "NodePort")) -}}
  {{- end -}}
{{- end -}}
{{- join "," $names -}}
{{- end -}}

{{/*
The address of a broker for clients outside Kubernetes. Takes the root context, "native" or "kafka", the pod's name and its ordinal.
The last two may be references such as $(POD_NAME). The kubelet cannot add numbers, so the ordinal replaces the last digit of a node port.
*/}}
{{- define "vltava.externalAddress" -}}
{{- $external := (index . 0).Values.external -}}
{{- $protocol := index . 1 -}}
{{- if eq $external.type "NodePort" -}}
  {{- printf "%s:%d%v" $external.host (div (int (get $external.firstNodePorts $protocol)) 10) (index . 3) -}}
{{- else -}}
  {{- printf "%s.%s:%d" (index . 2) $external.domain (ternary 7101 9092 (eq $protocol "native")) -}}
{{- end -}}
{{- end -}}
