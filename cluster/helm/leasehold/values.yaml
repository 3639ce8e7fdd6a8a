# Built from cluster/containers/Dockerfile and pushed to a registry that the nodes can reach.
image: leasehold:0.8.0
# For example, [{name: registry}].
imagePullSecrets: []

# 1, 3 or 5 at installation. To change it later, see cluster/kubernetes/README.md.
members: 3

# The Secret with member.json from `leasehold init`; by default RELEASE-keys.
clusterFile: ""

# Unless clusterFile is set, any of the next four values runs the members with etcd's flags instead of a cluster file.
# Members with empty volumes never found a cluster. Without this, that holds from the time when the cluster first serves.
existing: false
# The Secret with the members' certificates, as `leasectl cert` writes them; by default leasehold-members.
certificates: ""
# Instead, two Secrets with tls.crt, tls.key and ca.crt, as cert-manager writes them: one for the client port, and one for the peer port.
serverTlsSecret: ""
peerTlsSecret: ""

# How long old revisions are kept, such as 1h. If it is empty, they are kept until the quota is nearly full. 0 never compacts.
historyRetention: ""

# Further flags and variables of the members, such as [--log-level=warn] and [{name: TZ, value: UTC}].
# To override a variable that the chart sets, use its flag.
extraArgs: []
extraEnv: []

# The quota is capped at 60 % of the memory limit, and -1 means none. See "Space" in docs/OPERATING.md.
quotaBytes: 805306368
memory: 1536Mi
cpu: 500m

# The size of each member's volume. To change it later, see cluster/kubernetes/README.md.
disk: 4Gi
# The storage class of all volumes; by default the cluster's. It cannot change after the installation.
storageClassName: ""

# A node of its own is "required" for each member. For a trial with fewer nodes than members, set "preferred".
separateNodes: required
# Added to that rule.
affinity: {}
# These three also apply to the backup job.
nodeSelector: {}
tolerations: []
priorityClassName: ""

# For the chart's resources. The labels also go on the pods.
labels: {}
annotations: {}
# For the members' pods.
podLabels: {}
podAnnotations: {}

# The minimum time between replacing one member and stopping the next. It must exceed the cache time of the cluster's DNS.
dnsDelaySeconds: 35

# `helm upgrade` fails if it could cost the quorum. To override that for one upgrade, set this as the error message says.
skipHealthCheckAtRevision: 0

# A cron schedule, such as "0 * * * *", enables backups.
backupSchedule: ""
# The number of backups to keep (0 keeps all), and the size of their volume, which must hold one more than that.
backupKeep: 24
backupDisk: 32Gi
# The Secret with the backup job's `user`, if it needs one, and without a cluster file its client certificate.
backupCertificate: leasehold-backup
# Takes the certificate from this Secret instead, with tls.crt, tls.key and ca.crt. A `user` still comes from backupCertificate.
backupTlsSecret: ""
