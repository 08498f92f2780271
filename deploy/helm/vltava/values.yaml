# docs/reference/helm-chart.md explains these values.

image:
  # Build the image from deploy/Dockerfile, and push it to a registry that your cluster can reach.
  repository: vltava
  # The chart's appVersion if empty.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
# Finalizes an upgrade once every pod runs this release, such as 0.7.0. That rules out a rollback. A change restarts the pods.
finalizedVersion: ""

# The number of brokers. Pod N has the node id N.
replicas: 3
# How many of the first pods are also controllers. It cannot change after the installation.
controllers: 3
# To lower `replicas`, drain the brokers that go away and list their ids here.
drainedBrokers: []

# Broker settings from docs/reference/configuration.md, such as `log.level: debug`. A change restarts the pods.
config: {}

auth:
  # Clients must authenticate, and ACLs are enforced.
  enabled: true
  # The first user, a super user. It is created if the cluster has no users.
  admin:
    user: admin
    # A Secret with the password. If empty, the chart generates one and keeps it.
    existingSecret: ""
    secretKey: password
  # More principals that are exempt from ACLs, such as User:ops.
  superUsers: []

tls:
  enabled: true
  # A Secret with tls.crt, tls.key and ca.crt. If empty, the chart generates a CA and a certificate and keeps them.
  existingSecret: ""
  # Whether clients must present a certificate: none, requested or required.
  clientAuth: none

# The secret with which the nodes authenticate to each other.
clusterSecret:
  # If empty, the chart generates one and keeps it.
  existingSecret: ""
  secretKey: secret

# One volume claim for each pod. Kubernetes cannot change these values in an existing StatefulSet.
persistence:
  size: 20Gi
  # The cluster's default class if empty.
  storageClass: ""

# The S3-compatible store for tiered topics and backups.
objectStore:
  # s3://bucket or s3://bucket/prefix. No store if empty.
  url: ""
  # Amazon S3 if empty.
  endpoint: ""
  region: ""
  # A Secret whose key `credentials` has the lines aws_access_key_id=... and aws_secret_access_key=...
  credentialsSecret: ""
  # Use the IAM role of `serviceAccountName` instead. The image must have the package @aws-sdk/credential-provider-node.
  awsCredentialChain: false
  # A Secret with the ca.crt that signs the endpoint's certificate, if that is not a public CA.
  caSecret: ""

# Scheduled backups to the object store.
backup:
  # The time between two backups, such as 1h. No schedule if empty.
  interval: ""
  # How many scheduled backups are kept.
  retentionCount: 24

# The recommendation of docs/operations/sizing.md. A broker sizes its buffers from the memory limit.
# There is no CPU limit, because a throttled broker misses heartbeats.
resources:
  requests:
    cpu: 2
    memory: 1Gi
  limits:
    memory: 1Gi

# Access from outside Kubernetes, through a second listener and one Service for each broker.
external:
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # LoadBalancer: clients reach each broker at <pod name>.<domain>, on the ports 7101 and 9092.
  domain: ""
  loadBalancerSourceRanges: []
  # NodePort: clients reach broker N at this name or IPv4 address, on the ports below plus N.
  host: ""
  firstNodePorts:
    native: 31710
    kafka: 31900
  # Annotations of each Service.
  annotations: {}

# The HTTP gateway: a Deployment and a Service. It shares `image`, `imagePullSecrets` and both security contexts with the brokers.
gateway:
  enabled: false
  replicas: 2
  # The topics whose records and keys it serves. All if empty.
  topics: []
  # The topics of Durable Streams. Each needs a key index.
  streams: []
  # The origins whose pages may call it, such as https://shop.example.com.
  allowedOrigins: []
  # A Secret with the `username` and `password` with which it erases expired streams. Requests never act as that user.
  credentialsSecret: ""
  tls:
    # Turn it off only behind a proxy that ends TLS.
    enabled: true
    # A Secret with tls.crt and tls.key. If empty, the CA that the chart generates signs a certificate for the Service.
    existingSecret: ""
  # More options of `vltava gateway`, such as --long-poll=30s.
  extraArgs: []
  # A gateway derives its limits on readers and tokens from the memory limit.
  resources:
    requests:
      cpu: 500m
      memory: 512Mi
    limits:
      memory: 512Mi
  # A stopping pod accepts connections for 5 s more, and a write that it has accepted may take 30 s at the brokers.
  terminationGracePeriodSeconds: 45
  startupProbe: { periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 60 }
  livenessProbe: { periodSeconds: 20, timeoutSeconds: 15, failureThreshold: 3 }
  # Passes while the gateway reaches a broker.
  readinessProbe: { periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3 }
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}
  podLabels: {}

# A ServiceMonitor for the Prometheus Operator, and a second one for the gateway.
serviceMonitor:
  enabled: false
  # A Secret with the `username` and `password` of a user that may describe the cluster.
  credentialsSecret: ""
  # A Secret with tls.crt and tls.key, which Prometheus presents as its client certificate.
  clientCertificateSecret: ""
  interval: 30s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}

# `required` puts each pod on a node of its own. `preferred` lets pods share a node, as in a cluster for tests.
podAntiAffinity: required
nodeAffinity: {}
nodeSelector: {}
tolerations: []
# If empty, the scheduler prefers to spread the pods over the zones.
topologySpreadConstraints: []
priorityClassName: ""
serviceAccountName: ""

# Lets an eviction, as by `kubectl drain`, take only one broker at a time.
podDisruptionBudget:
  enabled: true

# The pause after each pod of a rolling update. A restarted pod has a new IP address, and CoreDNS may serve the old one for 30 s.
minReadySeconds: 30
# Keep it above the broker setting controlled.shutdown.timeout.ms.
terminationGracePeriodSeconds: 60

# A broker replays its journal before it listens. It gets an hour for that.
startupProbe:
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 1800
# Restarts a broker that has not responded for two minutes. It does not depend on other brokers.
livenessProbe:
  periodSeconds: 20
  timeoutSeconds: 15
  failureThreshold: 6
# Passes once the broker has been in the ISR of all its partitions.
readinessProbe:
  periodSeconds: 10
  timeoutSeconds: 10
  failureThreshold: 3

# These meet the Pod Security Standard `restricted`.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  # The group owns the volume and can read the Secrets.
  fsGroup: 1000
  # Otherwise the kubelet changes the owner of every segment file at every start.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

podAnnotations: {}
podLabels: {}
extraEnv: []

# The name of the StatefulSet, and the prefix of all other names. By default it is made from the name of the release.
fullnameOverride: ""
clusterDomain: cluster.local
# Use "::" if the pods have IPv6 addresses.
listenerHost: 0.0.0.0
