/** Explains why a lock was lost. */
import type { Client, Held, Lease, Session } from '../../../client/client.ts';
import { formatPause, pauseFractionMin } from '../../../client/lease/tracked-lease.ts';

/** An acquired lock. */
export interface Holder {
  readonly client: Client;
  readonly session: Session;
  readonly held: Held;
}

export function notRenewedReason(lease: Lease): string {
  const { pausedFor, cause: error } = lease.explain();
  if (error?.code === 'auth_failed' || error?.code === 'permission_denied') {
    return `its lease was not renewed in time (${error.message})`;
  }
  const cause =
    pausedFor >= pauseFractionMin * lease.ttl
      ? formatPause(pausedFor, lease.ttl)
      : 'the cluster is unreachable, leasectl was suspended, or the clock was set forward';
  return `its lease was not renewed in time (${cause})`;
}

export function maxHoldReason(ms: number): string {
  return `it was held for longer than --max-hold=${ms / 1_000}s`;
}

const reasons = {
  deleted: 'its key was deleted',
  expired: 'its lease expired',
  revoked: 'its lease was revoked',
  closed: 'its session was closed',
} as const;

export async function lossReason({ client, session, held }: Holder): Promise<string> {
  const cause = held.deletionCause ?? session.lease.lost;
  if (cause === 'unreachable') return notRenewedReason(session.lease);
  if (cause !== undefined) return reasons[cause];
  // etcd does not report why a key was deleted. If the lease no longer exists, its revocation deleted the key.
  const lease = await client.timeToLive(session.id).catch(() => undefined);
  if (lease === undefined) return `${reasons.deleted}, or ${reasons.revoked}`;
  return lease.ttl === -1n ? reasons.revoked : reasons.deleted;
}
