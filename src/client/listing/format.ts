/** The table of locks that `leasectl locks` and the console show. */
import { escapeControls } from './escape.ts';
import { formatIdentity } from './identity.ts';
import type { LockParticipant } from './queues.ts';
import type { LockInfo } from './read.ts';

/**
 * Returns a row for each holder. Its cells are the name, kind, token, remaining TTL, waiters and holder.
 */
export function lockRows(lock: LockInfo, formatDuration: (ms: number) => string): readonly (readonly string[])[] {
  const { holders, blockedBy } = lock;
  const name = escapeControls(lock.name);
  const kind = lock.limit === undefined ? lock.kind : `semaphore ${holders.length}/${lock.limit}`;
  const waiters = String(lock.waiters.length);
  const note = blockedBy === undefined ? '' : ` (Go's mutex would still wait for ${escapeControls(blockedBy)})`;
  return holders.map(({ remaining, ...holder }) => {
    const ttl = remaining === undefined ? '-' : formatDuration(remaining);
    return [name, kind, String(holder.token), ttl, waiters, formatParticipant(holder) + note];
  });
}

export function formatParticipant(participant: LockParticipant): string {
  return formatIdentity(participant) || `lease ${BigInt.asUintN(64, participant.lease).toString(16)}`;
}
