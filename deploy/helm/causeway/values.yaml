# README.md explains every value.
replicas: 3
region: default
config: ""

image:
  repository: causeway
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

secrets:
  authority: ""
  adminToken: ""

certificates:
  validFor: 90d
  hosts: []

cluster:
  found: true
  otherPeers: []
  removedNodes: []
  domain: cluster.local
  listenAddress: 0.0.0.0

storage:
  size: 10Gi
  className: ""

service:
  type: ClusterIP
  nameServerPort: 0
  annotations: {}

resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 2Gi

stop:
  delaySeconds: 5
  graceSeconds: 90

pod:
  onePerMachine: true
  labels: {}
  annotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  serviceAccountName: ""
  env: []
  volumes: []
  volumeMounts: []

repair:
  ordinal: 0
  args: []
