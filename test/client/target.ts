/**
 * Starts the cluster for the client tests: leasehold processes from `dist/`, or a real etcd if `TEST_TARGET=etcd` is
 * set.
 */

import { startLeasehold } from '../real-clients/targets.ts';
import { startEtcd, type Target } from '../support/etcd-cluster.ts';

export interface ClientTarget extends Target {
  readonly kind: 'leasehold' | 'etcd';
}

/** Resolves when all members are serving. */
export async function startTarget({ members = 1 }: { readonly members?: number } = {}): Promise<ClientTarget> {
  const kind = process.env['TEST_TARGET'] === 'etcd' ? 'etcd' : 'leasehold';
  const target = kind === 'etcd' ? await startEtcd([], members) : await startLeasehold({ members });
  return {
    kind,
    endpoints: target.endpoints,
    kill: (member) => target.kill(member),
    freeze: (member) => target.freeze(member),
    thaw: (member) => target.thaw(member),
    restart: (member) => target.restart(member),
    stop: () => target.stop(),
  };
}
