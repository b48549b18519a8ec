{{/* Parts that the pods of the StatefulSet share with the repair pod. */}}

{{- define "causeway.pod" -}}
automountServiceAccountToken: false
# A service called causeway would set variables that begin with CAUSEWAY_.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- with get $.Values.pod $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "causeway.volumes" -}}
- name: config
  configMap:
    name: {{ include "causeway.name" . }}
- name: admin
  secret:
    secretName: {{ include "causeway.adminToken" . | quote }}
    defaultMode: 288 # 0440
    items: [{key: token, path: token}]
- name: authority
  secret:
    secretName: {{ include "causeway.authority" . | quote }}
    defaultMode: 288 # 0440
    items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
- name: certificates
  emptyDir:
    medium: Memory
    sizeLimit: 4Mi
{{- with .Values.pod.volumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "causeway.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* The variable NODE: the name in .node, or else that of the pod. */}}
{{- define "causeway.nodeName" -}}
- name: NODE
  {{- if .node }}
  value: {{ .node }}
  {{- else }}
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
  {{- end }}
{{- end -}}

{{/* A container that issues the node's certificate. No other container sees the authority's key. */}}
{{- define "causeway.certificates" -}}
{{- $service := include "causeway.name" .root -}}
{{- $space := .root.Release.Namespace -}}
{{- $values := .root.Values -}}
{{ include "causeway.container" .root }}
args:
  - certs
  - keep
  - --name=$(NODE)
  - --authority-file=/etc/causeway/authority/tls.crt
  - --authority-key-file=/etc/causeway/authority/tls.key
  - --out=/run/causeway/tls
  - --valid-for={{ $values.certificates.validFor }}
  - --host=localhost
  - --host=127.0.0.1
  - --host=$(NODE).{{ include "causeway.domain" .root }}
  - --host={{ include "causeway.domain" .root }}
  - --host={{ $service }}
  - --host={{ $service }}.{{ $space }}
  - --host={{ $service }}.{{ $space }}.svc
  - --host={{ $service }}.{{ $space }}.svc.{{ $values.cluster.domain }}
  {{- range $values.certificates.hosts }}
  - {{ printf "--host=%s" . | quote }}
  {{- end }}
  {{- if .watch }}
  - --watch
  {{- end }}
env:
  {{- include "causeway.nodeName" . | nindent 2 }}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}
volumeMounts:
  - {name: authority, mountPath: /etc/causeway/authority, readOnly: true}
  - {name: certificates, mountPath: /run/causeway}
{{- end -}}

{{/* A container with the node's configuration and data. Variables win over the configuration file. */}}
{{- define "causeway.node" -}}
{{- $values := .root.Values -}}
{{ include "causeway.container" .root }}
resources: {{ toJson $values.resources }}
volumeMounts:
  - {name: data, mountPath: /var/lib/causeway}
  - {name: config, mountPath: /etc/causeway/config, readOnly: true}
  - {name: admin, mountPath: /etc/causeway/admin, readOnly: true}
  - {name: certificates, mountPath: /run/causeway, readOnly: true}
  {{- with $values.pod.volumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
env:
  {{- include "causeway.nodeName" . | nindent 2 }}
  {{- range $name, $value := dict
    "NODE_NAME" "$(NODE)"
    "NODE_REGION" $values.region
    "NODE_DATA_DIRECTORY" "/var/lib/causeway"
    "NODE_ADMIN_TOKEN_FILE" "/etc/causeway/admin/token"
    "CLUSTER_LISTEN" (printf "%s:7501" $values.cluster.listenAddress)
    "CLUSTER_ADVERTISE" (printf "$(NODE).%s:7501" (include "causeway.domain" .root))
    "CLUSTER_CERTIFICATE_AUTHORITY_FILE" "/run/causeway/tls/ca.pem"
    "CLUSTER_CERTIFICATE_FILE" "/run/causeway/tls/$(NODE).pem"
    "CLUSTER_KEY_FILE" "/run/causeway/tls/$(NODE)-key.pem"
    "HTTP_LISTEN" (printf "%s:7500" $values.cluster.listenAddress)
    "HTTP_CERTIFICATE_FILE" "/run/causeway/tls/$(NODE).pem"
    "HTTP_KEY_FILE" "/run/causeway/tls/$(NODE)-key.pem"
    "ADDRESS" "https://127.0.0.1:7500"
    "CA_FILE" "/run/causeway/tls/ca.pem" }}
  - {name: CAUSEWAY_{{ $name }}, value: {{ $value | quote }}}
  {{- end }}
  {{- with $values.pod.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- range .fromConfigMap }}
  - name: {{ upper . }}
    valueFrom:
      configMapKeyRef: {name: {{ include "causeway.name" $.root }}, key: {{ . }}}
  {{- end }}
{{- end -}}
