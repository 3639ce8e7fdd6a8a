/** The table of locks that `leasectl locks` and the console show. */
import { escapeControls } from './escape.ts';
import type { HeldTime } from './held.ts';
import { formatIdentity, type Identity } from './identity.ts';
import type { LockParticipant } from './queues.ts';
import type { LockInfo } from './read.ts';

type Identified = Identity & Pick<LockParticipant, 'lease'>;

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

export function formatParticipant(participant: Identified): string {
  return formatIdentity(participant) || `lease ${BigInt.asUintN(64, participant.lease).toString(16)}`;
}

/** Returns the first holders or waiters in one line, and the number of the others. */
export function formatParticipants(participants: readonly Identified[], shownMax = 3): string {
  const shown = participants.slice(0, shownMax).map(formatParticipant).join(', ');
  return participants.length > shownMax ? `${shown} and ${participants.length - shownMax} more` : shown;
}

/** Returns a time such as `42s`, `5m03s` or `2d07h`, rounded down. A lower bound begins with `>=`; unknown is `-`. */
export function formatHeld({ heldMs, isHeldLowerBound }: HeldTime): string {
  if (heldMs === undefined) return '-';
  const seconds = Math.floor(heldMs / 1_000);
  const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3_600)];
  const pad = (count: number): string => String(count).padStart(2, '0');
  const bound = isHeldLowerBound ? '>=' : '';
  if (hours >= 24) return `${bound}${Math.floor(hours / 24)}d${pad(hours % 24)}h`;
  if (hours > 0) return `${bound}${hours}h${pad(minutes % 60)}m`;
  return minutes > 0 ? `${bound}${minutes}m${pad(seconds % 60)}s` : `${bound}${seconds}s`;
}
