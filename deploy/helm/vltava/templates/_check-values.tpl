{{/* Checks of the values alone. Each message begins with the key and ends with the fix. */}}

{{/* Converts a Kubernetes quantity. An empty one gives 0. */}}
{{- define "vltava.bytes" -}}
{{- $bytesPerUnit := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- mulf (regexFind "^[0-9.]+" .) (get $bytesPerUnit (regexReplaceAll "^[0-9.]+" . "")) | int64 -}}
{{- end -}}

{{- define "vltava.checkValues" -}}
{{- $name := include "vltava.fullname" . -}}
{{- $replicas := int .Values.replicas -}}
{{- $controllers := int .Values.controllers -}}
{{- /* Service names have at most 63 characters, and the longest suffix is -999-external. */ -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,48}[a-z0-9])?$" $name) -}}
  {{- fail (printf "fullnameOverride: %q cannot name a Service. Set fullnameOverride to at most 50 lower-case letters, digits and hyphens, beginning with a letter." $name) -}}
{{- end -}}
{{- if lt $replicas $controllers -}}
  {{- fail (printf "replicas: %d is fewer than the %d controllers, which run in the first pods. Set replicas to %d or more. For a new cluster of one broker, set controllers to 1." $replicas $controllers $controllers) -}}
{{- end -}}
{{- range .Values.drainedBrokers -}}
  {{- if lt (int .) $replicas -}}
    {{- fail (printf "drainedBrokers: broker %d is one of the %d replicas. Remove it from drainedBrokers, or lower replicas." (int .) $replicas) -}}
  {{- end -}}
{{- end -}}

{{- $limit := dig "limits" "memory" "" .Values.resources | toJson | trimAll "\"" -}}
{{- $request := dig "requests" "memory" "" .Values.resources | toJson | trimAll "\"" -}}
{{- $limitBytes := include "vltava.bytes" $limit | int64 -}}
{{- if lt $limitBytes (include "vltava.bytes" "320Mi" | int64) -}}
  {{- fail (printf "resources.limits.memory: must be at least 320Mi, got %q. A broker sizes its buffers from the limit, and the readiness probe runs within it. Set it to 1Gi, for example." $limit) -}}
{{- end -}}
{{- if lt $limitBytes (include "vltava.bytes" $request | int64) -}}
  {{- fail (printf "resources.requests.memory: %s is above the limit of %s. Set both to the same size." $request $limit) -}}
{{- end -}}

{{- if not .Values.tls.enabled -}}
  {{- if or .Values.tls.existingSecret (ne .Values.tls.clientAuth "none") -}}
    {{- fail "tls.enabled: is false, but tls.existingSecret or tls.clientAuth is set. Set tls.enabled to true, or remove them." -}}
  {{- end -}}
{{- end -}}

{{- with .Values.external -}}
  {{- if and .enabled (eq .type "LoadBalancer") (not .domain) -}}
    {{- fail (printf "external.domain: is needed with the type LoadBalancer. Set it to a domain such as kafka.example.com, in which %s-0 and the other pods get their DNS names." $name) -}}
  {{- end -}}
  {{- if and .enabled (eq .type "NodePort") -}}
    {{- if not .host -}}
      {{- fail "external.host: is needed with the type NodePort. Set it to a name or an IPv4 address at which clients reach a Kubernetes node." -}}
    {{- end -}}
    {{- if gt $replicas 10 -}}
      {{- fail (printf "external.type: NodePort supports at most 10 replicas, got %d. Use the type LoadBalancer." $replicas) -}}
    {{- end -}}
    {{- if eq (int .firstNodePorts.native) (int .firstNodePorts.kafka) -}}
      {{- fail "external.firstNodePorts: native and kafka are the same port. Set them at least 10 apart." -}}
    {{- end -}}
    {{- if .loadBalancerSourceRanges -}}
      {{- fail "external.loadBalancerSourceRanges: cannot restrict the type NodePort. Remove it, or use the type LoadBalancer." -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- /* The schema does not check the two addresses, because its error would print a key that someone put into them. */ -}}
{{- with .Values.objectStore -}}
  {{- if and .url (not (regexMatch `^s3:/(/[\w-][\w.-]*)+/?$` .url)) -}}
    {{- fail "objectStore.url: must be s3://bucket or s3://bucket/prefix, because the pods share no directory. Put the address of a server in objectStore.endpoint." -}}
  {{- end -}}
  {{- if and .endpoint (not (regexMatch `^https?://[^@?#$\s]+$` .endpoint)) -}}
    {{- fail "objectStore.endpoint: must be an http or https URL without credentials. Set it to https://minio.example.com:9000, for example." -}}
  {{- end -}}
  {{- $hasKeys := .credentialsSecret -}}
  {{- range $.Values.extraEnv }}{{ $hasKeys = or $hasKeys (eq .name "AWS_ACCESS_KEY_ID") }}{{ end -}}
  {{- if and .credentialsSecret .awsCredentialChain -}}
    {{- fail "objectStore.credentialsSecret: has no effect with objectStore.awsCredentialChain. Remove one of the two." -}}
  {{- else if and .url (not (or $hasKeys .awsCredentialChain)) -}}
    {{- fail "objectStore.credentialsSecret: is needed with objectStore.url. Name a Secret with the key `credentials`, or set objectStore.awsCredentialChain to true." -}}
  {{- end -}}
{{- end -}}
{{- if and (.Values.backup).interval (not (.Values.objectStore).url) -}}
  {{- fail "backup.interval: backups need an object store. Set objectStore.url." -}}
{{- end -}}

{{- with .Values.serviceMonitor -}}
  {{- if .enabled -}}
    {{- $access := get (include "vltava.config" $ | fromJson) "metrics.access" | default (ternary "login" "anyone" $.Values.auth.enabled) | toString | lower -}}
    {{- $hasCredentials := or .credentialsSecret .clientCertificateSecret -}}
    {{- if and (not $.Values.tls.enabled) (or $hasCredentials (eq $access "login")) -}}
      {{- fail "serviceMonitor.enabled: Prometheus cannot authenticate without TLS. Set tls.enabled to true, or set `metrics.access: anyone` in config and name no Secret in serviceMonitor." -}}
    {{- else if and (eq $.Values.tls.clientAuth "required") (not .clientCertificateSecret) -}}
      {{- fail "serviceMonitor.clientCertificateSecret: is needed with tls.clientAuth=required. Name a Secret with the tls.crt and tls.key of Prometheus." -}}
    {{- else if and (eq $.Values.tls.clientAuth "none") .clientCertificateSecret -}}
      {{- fail "serviceMonitor.clientCertificateSecret: the brokers do not ask for a certificate. Set tls.clientAuth to requested, or use serviceMonitor.credentialsSecret." -}}
    {{- else if and (eq $access "login") (not $hasCredentials) -}}
      {{- fail "serviceMonitor.credentialsSecret: is needed, because the metrics require authentication. Name a Secret with a username and a password, or set `metrics.access: anyone` in config." -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- define "vltava.checkGateway" -}}
{{- if (.Values.gateway).enabled -}}
  {{- $gateway := .Values.gateway -}}
  {{- if eq .Values.tls.clientAuth "required" -}}
    {{- fail "gateway.enabled: a gateway connects with each caller's token and without a certificate, which tls.clientAuth=required refuses. Set tls.clientAuth to requested." -}}
  {{- end -}}
  {{- if and .Values.auth.enabled $gateway.streams (not $gateway.credentialsSecret) -}}
    {{- fail "gateway.credentialsSecret: is needed with gateway.streams, to erase expired streams. Name a Secret with a username and a password." -}}
  {{- end -}}
  {{- if and $gateway.tls.existingSecret (not $gateway.tls.enabled) -}}
    {{- fail "gateway.tls.enabled: is false, but gateway.tls.existingSecret is set. Set it to true, or remove the Secret." -}}
  {{- end -}}
  {{- if and $gateway.tls.enabled (not $gateway.tls.existingSecret) (or .Values.tls.existingSecret (not .Values.tls.enabled)) -}}
    {{- fail "gateway.tls.existingSecret: is needed, because the chart has no CA of its own to sign a certificate. Name a Secret with tls.crt and tls.key, or set gateway.tls.enabled to false behind a proxy that ends TLS." -}}
  {{- end -}}
  {{- range $gateway.streams -}}
    {{- if has . $gateway.topics -}}
      {{- fail (printf "gateway.streams: %s is in gateway.topics too, and a plain record would break a stream. Remove it from one of them." .) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* A broker would refuse a wrong setting too, but only after the rolling update has stopped it. */}}
{{- define "vltava.checkConfig" -}}
{{- $known := .Files.Get "settings.yaml" | fromYaml -}}
{{- range $name, $value := include "vltava.config" . | fromJson -}}
  {{- $setting := get $known $name -}}
  {{- if not $setting -}}
    {{- $similar := list -}}
    {{- range $word := regexSplit "[._-]" (lower $name) -1 -}}
      {{- $withWord := list -}}
      {{- range $similar | default (keys $known | sortAlpha) -}}
        {{- if has $word (splitList "." .) }}{{ $withWord = append $withWord . }}{{ end -}}
      {{- end -}}
      {{- $similar = $withWord | default $similar -}}
    {{- end -}}
    {{- $hint := ternary "" (printf " Similar names: %s." (join ", " $similar)) (empty $similar) -}}
    {{- fail (printf "config.%s: is not a broker setting.%s Use a name from docs/reference/configuration.md." $name $hint) -}}
  {{- end -}}
  {{- if $setting.instead -}}
    {{- fail (printf "config.%s: the chart decides this setting. Remove it; %s." $name $setting.instead) -}}
  {{- end -}}
  {{- $text := ternary $value (toJson $value) (kindIs "string" $value) | trim -}}
  {{- $isValid := regexMatch $setting.pattern $text -}}
  {{- if kindIs "slice" $value -}}
    {{- $isValid = $setting.isList -}}
  {{- else if and (hasKey $setting "min") (regexMatch "^-?[0-9]+$" $text) -}}
    {{- $isValid = and (ge (float64 $text) $setting.min) (le (float64 $text) $setting.max) -}}
  {{- end -}}
  {{- if not $isValid -}}
    {{- fail (printf "config.%s: must be %s, got %s." $name $setting.allowed (toJson $value)) -}}
  {{- end -}}
{{- end -}}

{{- $ofChart := list -}}
{{- range include "vltava.env" . | fromYamlArray }}{{ $ofChart = append $ofChart .name }}{{ end -}}
{{- range .Values.extraEnv -}}
  {{- $setting := get $known (trimPrefix "VLTAVA_" .name | lower | replace "_" ".") | default dict -}}
  {{- if or (has .name $ofChart) (and (hasPrefix "VLTAVA_" .name) $setting.instead) -}}
    {{- fail (printf "extraEnv: the chart decides %s. Remove it; %s." .name ($setting.instead | default "choose another name")) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
