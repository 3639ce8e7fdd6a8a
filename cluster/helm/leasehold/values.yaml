# Built from cluster/containers/Dockerfile and pushed to a registry that the nodes can reach.
image: leasehold:0.4.0

# 1, 3 or 5 at installation. A later change also needs `leasectl member add` or `remove`.
members: 3

# Set this once the cluster is running. A member that has lost its volume then refuses to create a new cluster.
existing: false

# The Secret with the members' certificates.
certificates: leasehold-members

# The quota is capped at 60 % of the memory limit. See "Space" in docs/OPERATING.md.
quotaBytes: 805306368
memory: 1536Mi
cpu: 500m

# The size of each member's volume. To change it later, see cluster/kubernetes/README.md.
disk: 4Gi

# The minimum time between replacing one member and stopping the next. It must exceed the cache time of the cluster's DNS.
dnsDelaySeconds: 35

# `helm upgrade` fails while a member is not ready. To override that for one upgrade, set this as the error message says.
skipHealthCheckAtRevision: 0

# A cron schedule, such as "0 * * * *", enables backups.
backupSchedule: ""
# The number of backups to keep, and the size of their volume, which must hold one more than that.
backupKeep: 24
backupDisk: 32Gi
# The Secret with the backup job's client certificate.
backupCertificate: leasehold-backup
