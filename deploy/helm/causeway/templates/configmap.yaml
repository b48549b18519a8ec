{{- $name := include "causeway.name" . }}
{{- $peers := list }}
{{- range until (int .Values.replicas) }}
{{- $peers = append $peers (printf "%s-%d.%s:7501" $name . (include "causeway.domain" $)) }}
{{- end }}
{{- range .Values.cluster.otherPeers }}
{{- if regexMatch (printf "^%s-[0-9]+[.:]" $name) . }}
{{- fail (printf "cluster.otherPeers: %s is named like the nodes of this release: choose another release name" .) }}
{{- end }}
{{- $peers = append $peers . }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
data:
  causeway.toml: {{ printf "version = 1\n%s" .Values.config | quote }}
  # These two are not in the pod template, so that a change restarts no pod.
  peers: {{ join "," $peers | quote }}
  founder: {{ ternary (printf "%s-0" $name) "" .Values.cluster.found | quote }}
