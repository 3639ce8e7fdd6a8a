/**
 * The etcd versions that we announce. They have digits and dots only, as clients parse them (Patroni converts every
 * part to a number). kubeadm needs at least 3.5.24, and Go's clientv3 with `RejectOldCluster` needs at least the minor
 * version before its own.
 */

/** The etcd release whose wire format we speak. */
export const etcdVersion = '3.7.5';
/** The cluster and storage version that we report. */
export const etcdClusterVersion = '3.7.0';
