apiVersion: v2
name: leasehold
description: A Raft-replicated lease cluster that speaks etcd's protocol.
type: application
version: 0.8.0
appVersion: 0.8.0
