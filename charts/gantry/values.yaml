image:
  # No image is published. Build the repository's Dockerfile, and push it to a registry of your own.
  repository: gantry
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Groups of brokers. Each holds a share of the queues of a topic.
brokers: 1
# Brokers in each group. With three, one may be away.
replicas: 3
# Name servers, each with a controller inside. Their number changes by one at a time.
controllers: 3
# Proxies, which serve gRPC clients and all clients outside the cluster.
proxies: 2

# An upgrade that needs preparation is refused, with the steps and the entry to add here. That counts for one revision.
confirm: {}

# More settings, such as gantryKeepConsumedHours: 168. Each goes to the servers that know it.
settings: {}

# What the pods of the brokers get besides. For an s3:// backup, give them a Secret with keys, or a service account
# that has a role.
broker:
  # As a container's env and envFrom, such as [{ secretRef: { name: s3-keys } }].
  extraEnv: []
  extraEnvFrom: []
  # As a pod's volumes and a container's volumeMounts.
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  serviceAccount:
    create: false
    # Without a name, it is RELEASE-broker if the chart creates it, and otherwise the namespace's default.
    name: ""
    annotations: {}
# The name servers and the proxies take the same keys.
namesrv: {}
proxy: {}

# These two need the Prometheus Operator. Its selectors often demand a label such as release.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
  # Where your copy of Gantry's docs/ folder can be read, without a slash at the end. The alerts link to it.
  docsUrl: ""

# A pod that is to stop waits this long while its group, or the quorum of controllers, cannot do without it.
waitForReplicasSeconds: 600

acl:
  enabled: false
  # A Secret with the keys adminPassword and clusterSecret. Without one, the chart makes it from the two values below.
  existingSecret: ""
  adminPassword: ""
  clusterSecret: ""
  # The user as which the servers log in to each other. A new clusterSecret needs a new user (docs/kubernetes.md).
  clusterUser: cluster

tls:
  # A Secret with the keys tls.crt, tls.key and ca.crt. With it, all ports but those of metrics and dashboard demand TLS.
  existingSecret: ""

networkPolicy:
  # Only the brokers of a group reach its port for replicas, and only this release's pods reach the controllers.
  enabled: true
  # Others who may reach the controllers, as in a NetworkPolicy's "from", such as the pods of your operators' tools.
  controllerClients: []
  # Further ports of the brokers' and name servers' pods that stay open to all, such as those of a sidecar.
  extraPorts: []

external:
  # LoadBalancer or NodePort opens the proxies to clients outside. With NodePort, ports.proxy is the node's port too.
  type: ""
  # The name or address under which those clients reach the proxies. Clients of the remoting protocol are sent there.
  host: ""
  annotations: {}
  loadBalancerSourceRanges: []

# Each broker serves the dashboard on 127.0.0.1:8082 of its pod, for kubectl port-forward.
dashboard: true

ports:
  namesrv: 9876
  controller: 9878
  # Replicas copy the log on the next port.
  broker: 10911
  proxy: 8081
  # Brokers serve /metrics, /healthz and /readyz here, name servers on the next port, and proxies on the one after it.
  metrics: 5557

storage:
  # The default is the cluster's default class.
  className: ""
  # Kubernetes refuses a plain upgrade that changes a size. docs/kubernetes.md has the steps.
  broker: 50Gi
  controller: 1Gi

resources:
  broker:
    requests: { cpu: 500m, memory: 1Gi }
  namesrv:
    requests: { cpu: 100m, memory: 128Mi }
  proxy:
    requests: { cpu: 250m, memory: 256Mi }

# The replicas of a group must run on different nodes (required), or should (preferred). The same holds for the
# controllers. Two replicas on one node can be lost together.
antiAffinity: required
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
clusterDomain: cluster.local
