{{- /* A pod for one command on the volume of a stopped node. Never part of a release. */}}
{{- if .Values.repair.args }}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt" }}
{{- fail "repair.args would run again with every upgrade: use it only with helm template" }}
{{- end }}
{{- $node := printf "%s-%d" (include "causeway.name" .) (int .Values.repair.ordinal) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "causeway.name" . }}-repair
  namespace: {{ .Release.Namespace | quote }}
spec:
  restartPolicy: Never
  {{- include "causeway.pod" . | nindent 2 }}
  initContainers:
    - name: certificate
      {{- include "causeway.certificates" (dict "root" . "node" $node) | nindent 6 }}
  containers:
    - name: repair
      args: {{ append .Values.repair.args "--config=/etc/causeway/config/causeway.toml" | toJson }}
      {{- include "causeway.node" (dict "root" . "node" $node) | nindent 6 }}
  volumes:
    - name: data
      persistentVolumeClaim:
        claimName: data-{{ $node }}
    {{- include "causeway.volumes" . | nindent 4 }}
{{- end }}
