apiVersion: v1
kind: Service
metadata:
  name: {{ include "causeway.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "causeway.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 7500, targetPort: https, appProtocol: https}
    {{- with .Values.service.nameServerPort }}
    - {name: name-server, port: {{ . }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "causeway.name" . }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes become ready by reaching each other.
  publishNotReadyAddresses: true
  selector:
    {{- include "causeway.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 7500}
    - {name: cluster, port: 7501}
    {{- with .Values.service.nameServerPort }}
    - {name: name-server, port: {{ . }}}
    {{- end }}
