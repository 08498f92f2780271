{{- $name := include "vltava.fullname" . -}}
# Gives each pod its DNS name. No pod is ready before the controllers have found each other, so the names must resolve earlier.
apiVersion: v1
kind: Service
metadata:
  {{- include "vltava.metadata" (list . "-headless") | nindent 2 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "vltava.selectorLabels" . | nindent 4 }}
  ports:
    - { name: native, port: 7101, targetPort: native }
    - { name: kafka, port: 9092, targetPort: kafka }
---
# The bootstrap address of clients inside Kubernetes.
apiVersion: v1
kind: Service
metadata:
  {{- include "vltava.metadata" (list . "") | nindent 2 }}
    app.kubernetes.io/component: bootstrap
spec:
  selector:
    {{- include "vltava.selectorLabels" . | nindent 4 }}
  ports:
    - { name: native, port: 7101, targetPort: native }
    - { name: kafka, port: 9092, targetPort: kafka }
{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- range $id := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $name $id }}
{{- $annotations := deepCopy $external.annotations }}
{{- if eq $external.type "LoadBalancer" }}
{{- $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (printf "%s.%s" $pod $external.domain) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "vltava.metadata" (list $ (printf "-%d-external" $id)) | nindent 2 }}
    app.kubernetes.io/component: external
  {{- with $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $external.type }}
  # A broker can lead partitions before it is ready.
  publishNotReadyAddresses: true
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "vltava.selectorLabels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    {{- range $protocol, $port := dict "native" 7101 "kafka" 9092 }}
    - name: {{ $protocol }}
      port: {{ $port }}
      targetPort: {{ $protocol }}-external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add (get $external.firstNodePorts $protocol) $id }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
