apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "causeway.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "causeway.selector" . | nindent 6 }}
