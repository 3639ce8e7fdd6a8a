# Made from cluster/containers/Dockerfile, in a registry that the nodes reach.
image: leasehold:0.3.0

# At the first start: 1, 3 or 5. Later changes also need `leasectl member add` and `remove`.
members: 3

# Whether the cluster has served before. Then a member without its data does not begin a cluster of its own.
existing: false

# Secret with the members' certificates.
certificates: leasehold-members

# The state gets 60 % of the memory, docs/OPERATING.md says more (Quota or memory full).
quotaBytes: 805306368
memory: 1536Mi

cpu: 500m

# Of each member's volume.
disk: 4Gi
