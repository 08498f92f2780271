{{- $monitor := .Values.serviceMonitor -}}
{{- if $monitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "vltava.metadata" (list . "") | nindent 2 }}
    {{- with $monitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # Only one Service, or each pod would be scraped twice and the sums of the alerts would double.
  selector:
    matchLabels:
      {{- include "vltava.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: native
      path: /metrics
      interval: {{ $monitor.interval }}
      scheme: {{ ternary "https" "http" .Values.tls.enabled }}
      {{- if .Values.tls.enabled }}
      tlsConfig:
        # Prometheus connects to the IP address of a pod, which no certificate lists.
        serverName: {{ include "vltava.bootstrapHost" . }}
        ca:
          secret: { name: {{ include "vltava.tlsSecretName" . | quote }}, key: ca.crt }
        {{- with $monitor.clientCertificateSecret }}
        cert:
          secret: { name: {{ quote . }}, key: tls.crt }
        keySecret: { name: {{ quote . }}, key: tls.key }
        {{- end }}
      {{- end }}
      {{- with $monitor.credentialsSecret }}
      basicAuth:
        username: { name: {{ quote . }}, key: username }
        password: { name: {{ quote . }}, key: password }
      {{- end }}
      relabelings:
        # The shipped alerts expect one job for each cluster, with a name that begins with "vltava".
        - action: replace
          targetLabel: job
          replacement: vltava/{{ .Release.Namespace }}/{{ .Release.Name }}
        # The IP address changes with every restart.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
