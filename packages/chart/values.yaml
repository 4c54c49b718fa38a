image:
  # The image that you have built and pushed.
  repository: ringlog
  # Default: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of brokers. Before you lower it, empty the last broker: `ringlog cluster empty`.
replicas: 3
# How many of them found the cluster: 1, 3 or 5. The others join it. Never change it after the installation.
founders: 3

# Each broker names the zone of its machine as its rack, and that machine. Kubernetes gives a pod the label
# topology.kubernetes.io/zone from version 1.35 on; without it, a broker has no rack.
racks: false

# epoll works with the default seccomp profile. uring is faster, and needs packages/seccomp/ringlog.json on each
# machine, at the path seccompProfile below /var/lib/kubelet/seccomp.
io: epoll
seccompProfile: ringlog.json

# Names of secrets. A cluster needs adminPassword and peerTls, or insecure.
secrets:
  # The password of the user `admin`, in the key `password`.
  adminPassword: ""
  # For the brokers among each other: tls.crt, tls.key and ca.crt. Every certificate under ca.crt makes a broker.
  # cert-manager writes the root CA into ca.crt. If that root signs anything else, give the brokers an intermediate of
  # their own, and trust only that one: `peer-ca: /secrets/peer-tls/tls.crt` in settings.
  peerTls: ""
  # For clients: tls.crt and tls.key, for the name of the service and those of the pods.
  # Prometheus needs it too, because it sends its password.
  tls: ""
  # For clients outside of Kubernetes, if they need another certificate: tls.crt and tls.key, for outside.hosts.
  outsideTls: ""
  # The CA of the issuer of tokens, in the key ca.crt. The image trusts no CA by itself.
  oauthCa: ""
  # The CAs of the object store and of STS, in the key ca.crt.
  remoteCa: ""
# Every pod that reaches the brokers may read, write and delete.
insecure: false

# The port for Kafka's clients.
kafka: true
# More keys of the configuration file, such as `kafka-new-topics: 4`. They override those of the chart.
settings: {}

# Clients outside of Kubernetes. Each pod gets a service NAME-0-outside, and so on.
outside:
  # NodePort, LoadBalancer, or ClusterIP for `kubectl port-forward`. Empty: there are no such clients.
  type: ""
  # The host at which these clients reach the service of each pod, or one host for all.
  hosts: []
  # The ports of the first pod. Each further pod has the next ones.
  ports:
    ringlog: 31171
    kafka: 31092
  # With `Local`, ACLs and limits see the addresses of the clients, and not those of Kubernetes' nodes. A NodePort
  # then answers only on the machine of its pod.
  externalTrafficPolicy: ""
  # Of the services.
  annotations: {}
  # More keys of the listener, such as `proxy-from: [10.0.5.0/24]`; see docs/listeners.md.
  settings: {}

storage:
  size: 20Gi
  # Default: that of the Kubernetes cluster.
  className: ""

# A broker takes its number of cores and its memory from the limits.
resources:
  limits:
    cpu: 2
    memory: 2Gi

# How long a pod that is to stop waits until all replicas are in sync.
stopWaitSeconds: 300
# How long it waits after that, while the cluster would lose its majority without it.
majorityWaitSeconds: 86400

# An existing service account. In EKS, its role gives the brokers their keys for S3; see docs/remote.md.
serviceAccountName: ""

clusterDomain: cluster.local
podAnnotations: {}
nodeSelector: {}
tolerations: []
# Default: brokers prefer different machines.
affinity: {}
