{{- $name := include "vltava.fullname" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "vltava.metadata" (list . "") | nindent 2 }}
  annotations:
    # The next upgrade compares its values with these.
    vltava/installed: {{ include "vltava.installed" . | quote }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-headless
  # OrderedReady would wait forever for the first pod, which needs a majority of the controllers to become ready.
  # A rolling update still replaces one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "vltava.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "vltava.selectorLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/config" (include "vltava.configFile" . | sha256sum)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      # Kubernetes would set variables such as VLTAVA_PORT for each Service named vltava*, and the broker reads VLTAVA_* as settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "priorityClassName" "serviceAccountName" "tolerations" }}
      {{- if $value }}
      {{- dict $key $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- $selector := dict "matchLabels" (include "vltava.selectorLabels" . | fromYaml) }}
      {{- $ownNode := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            {{- list $ownNode | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- list (dict "weight" 100 "podAffinityTerm" $ownNode) | toYaml | nindent 12 }}
          {{- end }}
      topologySpreadConstraints:
        {{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" }}
        {{- range .Values.topologySpreadConstraints | default (list $zones) }}
        {{- list (merge (dict) . (ternary (dict) (dict "labelSelector" $selector) (hasKey . "labelSelector"))) | toYaml | nindent 8 }}
        {{- end }}
      containers:
        - name: vltava
          image: {{ include "vltava.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, --config, /etc/vltava/config/vltava.json]
          env:
            {{- include "vltava.env" . | nindent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: native, containerPort: 7101 }
            - { name: kafka, containerPort: 9092 }
            {{- if .Values.external.enabled }}
            - { name: native-external, containerPort: 17101 }
            - { name: kafka-external, containerPort: 19092 }
            {{- end }}
          # A TLS port serves /healthz over plain HTTP too, so these two probes need no client certificate and start no process.
          startupProbe:
            httpGet: { path: /healthz, port: native }
            {{- toYaml .Values.startupProbe | nindent 12 }}
          livenessProbe:
            httpGet: { path: /healthz, port: native }
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          readinessProbe:
            exec:
              command: [vltava, health, --in-sync]
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          # No subPath, because the kubelet does not update such a mount when a certificate is renewed.
          volumeMounts:
            - { name: data, mountPath: /var/lib/vltava }
            - { name: config, mountPath: /etc/vltava/config, readOnly: true }
            - { name: cluster, mountPath: /etc/vltava/cluster, readOnly: true }
            {{- if .Values.auth.enabled }}
            - { name: admin, mountPath: /etc/vltava/admin, readOnly: true }
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/vltava/tls, readOnly: true }
            {{- end }}
            {{- if (.Values.objectStore).credentialsSecret }}
            - { name: store, mountPath: /etc/vltava/store, readOnly: true }
            {{- end }}
            {{- if (.Values.objectStore).caSecret }}
            - { name: store-ca, mountPath: /etc/vltava/store-ca, readOnly: true }
            {{- end }}
      # The files of a Secret belong to root and to fsGroup. 288 is the mode 0440.
      volumes:
        - name: config
          configMap:
            name: {{ quote $name }}
        - name: cluster
          secret:
            secretName: {{ include "vltava.clusterSecretName" . | quote }}
            defaultMode: 288
            items:
              - { key: {{ quote .Values.clusterSecret.secretKey }}, path: secret }
        {{- if .Values.auth.enabled }}
        - name: admin
          secret:
            secretName: {{ include "vltava.adminSecretName" . | quote }}
            defaultMode: 288
            items:
              - { key: {{ quote .Values.auth.admin.secretKey }}, path: password }
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ include "vltava.tlsSecretName" . | quote }}
            defaultMode: 288
            items:
              - { key: tls.crt, path: tls.crt }
              - { key: tls.key, path: tls.key }
              - { key: ca.crt, path: ca.crt }
        {{- end }}
        {{- with (.Values.objectStore).credentialsSecret }}
        - name: store
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items:
              - { key: credentials, path: credentials }
        {{- end }}
        {{- with (.Values.objectStore).caSecret }}
        - name: store-ca
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items:
              - { key: ca.crt, path: ca.crt }
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        annotations:
          # Claim templates are immutable, so Kubernetes itself refuses another number. The claims also keep it after an uninstall.
          vltava/controllers: {{ int .Values.controllers | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
