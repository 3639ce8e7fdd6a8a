/** Explains why a lock was lost. */
import type { Client, DeletionCause, Held, LostReason, Session } from '../../../client/client.ts';

/** An acquired lock. */
export interface Holder {
  readonly client: Client;
  readonly session: Session;
  readonly held: Held;
}

export const notRenewedReason =
  'its lease was not renewed in time (the cluster is unreachable, leasectl was suspended, or the clock was set forward)';

export function maxHoldReason(ms: number): string {
  return `it was held for longer than --max-hold=${ms / 1_000}s`;
}

const reasons: Readonly<Record<LostReason | DeletionCause, string>> = {
  deleted: 'its key was deleted',
  expired: 'its lease expired',
  revoked: 'its lease was revoked',
  unreachable: notRenewedReason,
  closed: 'its session was closed',
};

export async function lossReason({ client, session, held }: Holder): Promise<string> {
  const cause = held.deletionCause ?? session.lease.lost;
  if (cause !== undefined) return reasons[cause];
  // etcd does not report why a key was deleted. If the lease no longer exists, its revocation deleted the key.
  const lease = await client.timeToLive(session.id).catch(() => undefined);
  if (lease === undefined) return `${reasons.deleted}, or ${reasons.revoked}`;
  return lease.ttl === -1n ? reasons.revoked : reasons.deleted;
}
