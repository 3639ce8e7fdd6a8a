apiVersion: v2
name: leasehold
description: A Raft-replicated lease cluster that speaks etcd's protocol.
type: application
version: 0.7.0
appVersion: 0.7.0
