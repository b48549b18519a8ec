{{- $name := include "causeway.name" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- range untilStep (int $.Values.replicas) (int .spec.replicas) 1 }}
{{- $node := printf "%s-%d" $name . }}
{{- if not (has $node $.Values.cluster.removedNodes) }}
{{- fail (printf "%s would end while its vote counts: drain and remove it first, then name it in cluster.removedNodes" $node) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "causeway.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No pod becomes ready without others. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "causeway.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "causeway.selector" . | nindent 8 }}
        {{- with .Values.pod.labels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ sha256sum .Values.config | quote }}
        kubectl.kubernetes.io/default-container: node
        {{- with .Values.pod.annotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "causeway.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.stop.delaySeconds .Values.stop.graceSeconds }}
      {{- if .Values.pod.onePerMachine }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "causeway.selector" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "causeway.selector" . | nindent 14 }}
      initContainers:
        - name: certificate
          {{- include "causeway.certificates" (dict "root" .) | nindent 10 }}
        - name: form
          args: [cluster, form, --peers=$(PEERS), --founder=$(FOUNDER), --config=/etc/causeway/config/causeway.toml]
          {{- include "causeway.node" (dict "root" . "fromConfigMap" (list "peers" "founder")) | nindent 10 }}
      containers:
        - name: node
          args: [run, --config=/etc/causeway/config/causeway.toml]
          {{- include "causeway.node" (dict "root" .) | nindent 10 }}
          ports:
            - {name: https, containerPort: 7500}
            - {name: cluster, containerPort: 7501}
          startupProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # Does not depend on other nodes: a restart would not bring a majority back.
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /readyz}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            preStop:
              sleep: {seconds: {{ .Values.stop.delaySeconds }}}
        - name: renewal
          {{- include "causeway.certificates" (dict "root" . "watch" true) | nindent 10 }}
      volumes:
        {{- include "causeway.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
