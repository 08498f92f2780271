{{/*
The settings that the chart decides, as environment variables. These win over the defaults of the image, and `vltava health` reads
them too. Nothing here may depend on `replicas`, or scaling would restart every pod.
*/}}
{{- define "vltava.env" -}}
{{- $name := include "vltava.fullname" . -}}
{{- $podDomain := include "vltava.podDomain" . -}}
{{- $voters := list -}}
{{- range $id := until (int .Values.controllers) -}}
  {{- $address := printf "%s-%d.%s:7101" $name $id $podDomain -}}
  {{- $voters = append $voters (printf "%d@%s" $id $address) -}}
{{- end -}}
{{- $listeners := "INTERNAL://:7101" -}}
{{- $kafkaListeners := "INTERNAL://:9092" -}}
{{- $advertised := printf "INTERNAL://$(POD_NAME).%s:7101" $podDomain -}}
{{- $kafkaAdvertised := printf "INTERNAL://$(POD_NAME).%s:9092" $podDomain -}}
{{- if .Values.external.enabled -}}
  {{- $listeners = print $listeners ",EXTERNAL://:17101" -}}
  {{- $kafkaListeners = print $kafkaListeners ",EXTERNAL://:19092" -}}
  {{- $advertised = print $advertised ",EXTERNAL://" (include "vltava.externalAddress" (list . "native" "$(POD_NAME)" "$(POD_INDEX)")) -}}
  {{- $kafkaAdvertised = print $kafkaAdvertised ",EXTERNAL://" (include "vltava.externalAddress" (list . "kafka" "$(POD_NAME)" "$(POD_INDEX)")) -}}
{{- end -}}
# The kubelet expands a reference only to a variable that comes before it.
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
{{- if and .Values.external.enabled (eq .Values.external.type "NodePort") }}
- name: POD_INDEX
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
{{- end }}
- name: VLTAVA_NODE_ID_FROM_HOSTNAME
  value: "true"
# A pod has a host name of its own, so only the Kubernetes node shows which brokers share a machine.
- name: VLTAVA_BROKER_HOST
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
- name: VLTAVA_PROCESS_ROLES
  value: auto
- name: VLTAVA_CONTROLLER_QUORUM_VOTERS
  value: {{ join "," $voters | quote }}
- name: VLTAVA_CLUSTER_SECRET_FILE
  value: /etc/vltava/cluster/secret
# The root of a volume belongs to root and may hold lost+found. The broker must own its directory to make it private.
- name: VLTAVA_LOG_DIR
  value: /var/lib/vltava/data
- name: VLTAVA_LISTENER_HOST
  value: {{ quote .Values.listenerHost }}
- name: VLTAVA_LISTENERS
  value: {{ $listeners | quote }}
- name: VLTAVA_ADVERTISED_LISTENERS
  value: {{ $advertised | quote }}
- name: VLTAVA_KAFKA_LISTENERS
  value: {{ $kafkaListeners | quote }}
- name: VLTAVA_KAFKA_ADVERTISED_LISTENERS
  value: {{ $kafkaAdvertised | quote }}
{{- if .Values.tls.enabled }}
- name: VLTAVA_SSL_CERTIFICATE_LOCATION
  value: /etc/vltava/tls/tls.crt
- name: VLTAVA_SSL_KEY_LOCATION
  value: /etc/vltava/tls/tls.key
- name: VLTAVA_SSL_CA_LOCATION
  value: /etc/vltava/tls/ca.crt
- name: VLTAVA_SSL_CLIENT_AUTH
  value: {{ .Values.tls.clientAuth }}
{{- else }}
- name: VLTAVA_ALLOW_PLAINTEXT_LISTENERS
  value: "true"
{{- end }}
{{- if .Values.auth.enabled }}
- name: VLTAVA_LOGIN
  value: required
- name: VLTAVA_AUTHORIZER
  value: "on"
- name: VLTAVA_SUPER_USERS
  value: {{ prepend .Values.auth.superUsers (print "User:" .Values.auth.admin.user) | join ";" | replace "$" "$$" | quote }}
- name: VLTAVA_BOOTSTRAP_ADMIN_USER
  value: {{ .Values.auth.admin.user | quote }}
- name: VLTAVA_BOOTSTRAP_ADMIN_PASSWORD_FILE
  value: /etc/vltava/admin/password
{{- end }}
{{- with .Values.objectStore }}
{{- with .url }}
- name: VLTAVA_REMOTE_STORAGE_URL
  value: {{ quote . }}
{{- end }}
{{- with .endpoint }}
- name: VLTAVA_REMOTE_STORAGE_S3_ENDPOINT
  value: {{ quote . }}
{{- end }}
{{- with .region }}
- name: VLTAVA_REMOTE_STORAGE_S3_REGION
  value: {{ quote . }}
{{- end }}
{{- if .credentialsSecret }}
- name: VLTAVA_REMOTE_STORAGE_S3_CREDENTIALS_FILE
  value: /etc/vltava/store/credentials
{{- end }}
{{- if .awsCredentialChain }}
- name: VLTAVA_REMOTE_STORAGE_S3_CREDENTIALS_PROVIDER
  value: aws-chain
{{- end }}
{{- if .caSecret }}
- name: VLTAVA_REMOTE_STORAGE_S3_CA_LOCATION
  value: /etc/vltava/store-ca/ca.crt
{{- end }}
{{- end }}
{{- with (.Values.backup).interval }}
- name: VLTAVA_BACKUP_INTERVAL_MS
  value: {{ quote . }}
{{- with $.Values.backup.retentionCount }}
- name: VLTAVA_BACKUP_RETENTION_COUNT
  value: {{ int . | quote }}
{{- end }}
{{- end }}
{{- with .Values.finalizedVersion }}
- name: VLTAVA_AUTO_FINALIZE
  value: {{ quote . }}
{{- end }}
# The broker ignores the rest. It connects the commands that you run with `kubectl exec`.
- name: VLTAVA_BOOTSTRAP
  value: {{ include "vltava.controllerUrls" . | quote }}
{{- if .Values.tls.enabled }}
- name: VLTAVA_CA
  value: /etc/vltava/tls/ca.crt
{{- end }}
{{- if eq .Values.tls.clientAuth "required" }}
- name: VLTAVA_TLS_CERT
  value: /etc/vltava/tls/tls.crt
- name: VLTAVA_TLS_KEY
  value: /etc/vltava/tls/tls.key
{{- end }}
{{- if .Values.auth.enabled }}
- name: VLTAVA_USER
  value: {{ .Values.auth.admin.user | quote }}
- name: VLTAVA_PASSWORD_FILE
  value: /etc/vltava/admin/password
{{- end }}
{{- end -}}

{{/* The value `config` as a JSON object with dotted names. `--set config.log.level=debug` gives nested maps. */}}
{{- define "vltava.config" -}}
{{- $settings := dict -}}
{{- include "vltava.flatten" (list $settings "" .Values.config) -}}
{{- toJson $settings -}}
{{- end -}}

{{/* Takes the dictionary to fill, the prefix of the names and a map. Null removes a setting, as it does any value of Helm. */}}
{{- define "vltava.flatten" -}}
{{- $settings := index . 0 -}}
{{- $prefix := index . 1 -}}
{{- range $key, $value := index . 2 -}}
  {{- $name := print $prefix $key -}}
  {{- if kindIs "map" $value -}}
    {{- include "vltava.flatten" (list $settings (print $name ".") $value) -}}
  {{- else if hasKey $settings $name -}}
    {{- fail (printf "config.%s: is set twice, as a dotted name and as nested keys. Keep one. With --set, a dotted name is written config.%s." $name (replace "." "\\." $name)) -}}
  {{- else if not (kindIs "invalid" $value) -}}
    {{- $_ := set $settings $name $value -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- define "vltava.configFile" -}}
{{- include "vltava.config" . | fromJson | toPrettyJson -}}
{{- end -}}
