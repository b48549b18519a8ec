{{/* Name of the StatefulSet. Its pods, and so the nodes, are NAME-0, NAME-1 and so on. */}}
{{- define "causeway.name" -}}
{{- $name := ternary .Release.Name (printf "%s-causeway" .Release.Name) (contains "causeway" .Release.Name) -}}
{{- if gt (len $name) 52 -}}
{{- fail (printf "%s is longer than the 52 characters of a StatefulSet: choose a shorter release name" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* DNS domain of the pods. */}}
{{- define "causeway.domain" -}}
{{ include "causeway.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.cluster.domain }}
{{- end -}}

{{- define "causeway.authority" -}}
{{ .Values.secrets.authority | default (printf "%s-authority" (include "causeway.name" .)) }}
{{- end -}}

{{- define "causeway.adminToken" -}}
{{ .Values.secrets.adminToken | default (printf "%s-admin" (include "causeway.name" .)) }}
{{- end -}}

{{- define "causeway.selector" -}}
app.kubernetes.io/name: causeway
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "causeway.labels" -}}
{{ include "causeway.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}
