{{- /*
Generated Secrets are hooks of the installation and no part of the release, so no upgrade, rollback or uninstall
touches them. They are only generated if Helm can see that they do not exist.
*/}}
{{- if and .Release.IsInstall (not (and .Values.secrets.authority .Values.secrets.adminToken)) }}
{{- $space := .Release.Namespace }}
{{- $sees := lookup "v1" "ConfigMap" $space "kube-root-ca.crt" }}
{{- if not $sees }}
{{- $sees = lookup "v1" "Namespace" "" "kube-system" }}
{{- end }}
{{- if not $sees }}
{{- fail "Helm cannot see the cluster, as in helm template or Argo CD, and would generate other secrets each time: create both Secrets, and set secrets.authority and secrets.adminToken" }}
{{- end }}
{{- $secrets := dict }}
{{- if not .Values.secrets.authority }}
{{- $made := genCAWithKey (printf "Causeway CA %s" (randNumeric 8)) 3650 (genPrivateKey "ecdsa") }}
{{- $_ := set $secrets (include "causeway.authority" .) (dict "tls.crt" $made.Cert "tls.key" $made.Key) }}
{{- end }}
{{- if not .Values.secrets.adminToken }}
{{- $_ := set $secrets (include "causeway.adminToken" .) (dict "token" (printf "cwy_%s" (randAlphaNum 43))) }}
{{- end }}
{{- range $name, $data := $secrets }}
{{- if not (lookup "v1" "Secret" $space $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $space | quote }}
  labels:
    {{- include "causeway.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
data:
  {{- range $key, $value := $data }}
  {{ $key }}: {{ b64enc $value }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
