/** Explains why a lock was lost. */
import type { Client, Held, LostReason, Session } from '../../client/client.ts';

/** An acquired lock. */
export interface Holder {
  readonly client: Client;
  readonly session: Session;
  readonly held: Held;
}

export const notRenewedReason =
  'its lease was not renewed in time (the cluster is unreachable, or leasectl was suspended)';

const leaseReasons: Readonly<Record<LostReason, string>> = {
  expired: 'its lease expired',
  revoked: 'its lease was revoked',
  unreachable: notRenewedReason,
  closed: 'its session was closed',
};

export async function lossReason({ client, session }: Holder): Promise<string> {
  const { lost } = session.lease;
  if (lost !== undefined) return leaseReasons[lost];
  // A revocation also deletes the key, and the client sees that before its next renewal fails. Query the lease to tell the two apart.
  const lease = await client.timeToLive(session.id, { timeout: '1s' }).catch(() => undefined);
  return lease?.ttl === -1n ? leaseReasons.revoked : 'its key was deleted';
}
