{{- if (.Values.gateway).enabled -}}
{{- $gateway := .Values.gateway -}}
{{- $hasMetrics := .Values.serviceMonitor.enabled -}}
{{- $host := ternary "[::]" .Values.listenerHost (eq .Values.listenerHost "::") -}}
{{- $selector := dict "matchLabels" (include "vltava.gatewayLabels" . | fromYaml) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "vltava.metadata" (list . "-gateway") | nindent 2 }}
    app.kubernetes.io/component: gateway
spec:
  replicas: {{ int $gateway.replicas }}
  selector:
    {{- toYaml $selector | nindent 4 }}
  template:
    metadata:
      labels:
        {{- merge (include "vltava.gatewayLabels" . | fromYaml) $gateway.podLabels | toYaml | nindent 8 }}
      {{- with $gateway.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int $gateway.terminationGracePeriodSeconds }}
      {{- range $key, $value := merge (pick $gateway "nodeSelector" "tolerations") (pick .Values "imagePullSecrets") }}
      {{- if $value }}
      {{- dict $key $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      topologySpreadConstraints:
        {{- list (dict "topologyKey" "kubernetes.io/hostname" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" $selector) | toYaml | nindent 8 }}
      containers:
        - name: gateway
          image: {{ include "vltava.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - gateway
            - --listen={{ $host }}:7180
            {{- if $gateway.tls.enabled }}
            - --https-cert=/etc/vltava/https/tls.crt
            - --https-key=/etc/vltava/https/tls.key
            {{- else }}
            - --allow-plaintext
            {{- end }}
            {{- if $hasMetrics }}
            - --metrics-listen={{ $host }}:7181
            {{- end }}
            {{- range $flag, $values := dict "topic" $gateway.topics "streams" $gateway.streams "allow-origin" $gateway.allowedOrigins }}
            {{- range $values }}
            - {{ printf "--%s=%s" $flag . | quote }}
            {{- end }}
            {{- end }}
            {{- range $gateway.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: VLTAVA_BOOTSTRAP
              value: {{ include "vltava.controllerUrls" . | quote }}
            {{- if .Values.tls.enabled }}
            - name: VLTAVA_CA
              value: /etc/vltava/ca/ca.crt
            {{- end }}
            {{- with $gateway.credentialsSecret }}
            - name: VLTAVA_USER
              valueFrom:
                secretKeyRef: { name: {{ quote . }}, key: username }
            - name: VLTAVA_PASSWORD_FILE
              value: /etc/vltava/credentials/password
            {{- end }}
          ports:
            - { name: http, containerPort: 7180 }
            {{- if $hasMetrics }}
            - { name: metrics, containerPort: 7181 }
            {{- end }}
          {{- range $probe, $path := dict "startupProbe" "/healthz" "livenessProbe" "/healthz" "readinessProbe" "/readyz" }}
          {{ $probe }}:
            httpGet: { path: {{ $path }}, port: http, scheme: {{ ternary "HTTPS" "HTTP" $gateway.tls.enabled }} }
            {{- with get $gateway $probe }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
          # A gateway stops accepting at SIGTERM, but a Service sends it connections until every node has noticed the deletion.
          lifecycle:
            preStop:
              exec:
                command: [sleep, "5"]
          resources:
            {{- toYaml $gateway.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            {{- if $gateway.tls.enabled }}
            - { name: https, mountPath: /etc/vltava/https, readOnly: true }
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: ca, mountPath: /etc/vltava/ca, readOnly: true }
            {{- end }}
            {{- if $gateway.credentialsSecret }}
            - { name: credentials, mountPath: /etc/vltava/credentials, readOnly: true }
            {{- end }}
      # A gateway faces the public, so it gets neither the brokers' key, nor the cluster secret, nor the admin's password.
      volumes:
        {{- if $gateway.tls.enabled }}
        - name: https
          secret:
            secretName: {{ include "vltava.gatewayTlsSecretName" . | quote }}
            defaultMode: 288
            items:
              - { key: tls.crt, path: tls.crt }
              - { key: tls.key, path: tls.key }
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: ca
          secret:
            secretName: {{ include "vltava.tlsSecretName" . | quote }}
            defaultMode: 288
            items:
              - { key: ca.crt, path: ca.crt }
        {{- end }}
        {{- with $gateway.credentialsSecret }}
        - name: credentials
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items:
              - { key: password, path: password }
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "vltava.metadata" (list . "-gateway") | nindent 2 }}
    app.kubernetes.io/component: gateway
spec:
  selector:
    {{- include "vltava.gatewayLabels" . | nindent 4 }}
  ports:
    - { name: {{ ternary "https" "http" $gateway.tls.enabled }}, port: 7180, targetPort: http }
    {{- if $hasMetrics }}
    - { name: metrics, port: 7181, targetPort: metrics }
    {{- end }}
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "vltava.metadata" (list . "-gateway") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    {{- toYaml $selector | nindent 4 }}
{{- end }}
{{- if $hasMetrics }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "vltava.metadata" (list . "-gateway") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "vltava.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: gateway
  endpoints:
    - port: metrics
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        # The job of the brokers, because the shipped alerts expect one for each cluster.
        - action: replace
          targetLabel: job
          replacement: vltava/{{ .Release.Namespace }}/{{ .Release.Name }}
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
{{- end }}
