{{- if .Values.podDisruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "vltava.metadata" (list . "") | nindent 2 }}
spec:
  # With three replicas and min.insync.replicas=2, a partition can spare one broker, however large the cluster is.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "vltava.selectorLabels" . | nindent 6 }}
{{- end }}
