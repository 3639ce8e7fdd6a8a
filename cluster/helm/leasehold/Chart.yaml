apiVersion: v2
name: leasehold
description: A Raft-replicated lease cluster that speaks etcd's wire.
type: application
version: 0.3.0
appVersion: 0.3.0
