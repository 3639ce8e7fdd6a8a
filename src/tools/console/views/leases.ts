/** Shows the leases that expire next, and counts down their TTLs between polls. */

import { decodeUtf8 } from '../../../client/listing/text.ts';
import type { ExpiringLease, ExpiringLeases } from '../api.ts';
import { byId, element, setText } from '../dom.ts';
import { decodeBase64, formatCount, formatDuration, formatId, formatKey, formatTtl, truncate } from '../format.ts';
import type { SeenLease } from '../lease-lookup.ts';
import { lockOf } from '../lease-sentences.ts';
import { withoutNamespace } from '../scope.ts';

const table = byId('leases');
const rows = table.querySelector('tbody') as HTMLTableSectionElement;
const note = byId('leases-note');

/** A lease that was removed from the table. */
export interface RemovedLease extends SeenLease {
  /** Whether its TTL had run out. */
  readonly isDue: boolean;
}

/** A removed lease is due if its countdown was this close to zero. That covers the polling interval. */
const dueWithinMs = 1_500;
const keysLengthMax = 64;

interface Row {
  readonly row: HTMLTableRowElement;
  readonly remaining: HTMLElement;
  readonly bar: HTMLProgressElement;
  seen: SeenLease;
  expiresAtMs: number;
}

/** Keyed by lease ID, so that a lease keeps its DOM element. */
const rowsById = new Map<string, Row>();

/**
 * Updates the table and returns the removed leases. A lease is removed when it ends or when others
 * expire sooner.
 */
export function showLeases(response: ExpiringLeases): readonly RemovedLease[] {
  const { header, leases = [], count: all = '0', exact = false } = response;
  const total = Number(all);
  table.hidden = leases.length === 0;
  const selection = exact ? 'the next to expire' : 'others may expire sooner';
  if (header === undefined) setText(note, '');
  else if (total === 0) setText(note, 'No leases. Create one with: leasectl lease grant 60');
  else if (total > leases.length) setText(note, `${formatCount(leases.length)} of ${formatCount(total)}: ${selection}`);
  else setText(note, `${formatCount(total)} in total`);
  const nowMs = performance.now();
  const ids = new Set(leases.map(({ id }) => id));
  const removed: RemovedLease[] = [];
  for (const [id, { row, seen, expiresAtMs }] of rowsById) {
    if (ids.has(id)) continue;
    removed.push({ ...seen, isDue: expiresAtMs - nowMs < dueWithinMs });
    row.remove();
    rowsById.delete(id);
  }
  leases.forEach((lease, index) => {
    const seen = parseLease(lease, BigInt(header?.revision ?? 0));
    const entry = rowsById.get(lease.id) ?? newRow(seen);
    rowsById.set(lease.id, entry);
    entry.expiresAtMs = nowMs + Number(lease.ttl_ms ?? 0);
    entry.bar.max = Number(lease.granted_ttl_ms);
    // A client that has lost its locks deletes their keys before its lease ends.
    const hasLeftLocks = seen.keyCount === 0 && hasOnlyLocks(entry.seen);
    if (!hasLeftLocks) entry.seen = seen;
    setText(entry.row.querySelector('.keys') as HTMLElement, formatKeys(lease) || 'none');
    if (rows.children[index] !== entry.row) rows.insertBefore(entry.row, rows.children[index] ?? null);
  });
  countDown();
  return removed;
}

/** Updates the remaining times. Call this periodically. */
export function countDown(): void {
  const nowMs = performance.now();
  for (const { remaining, bar, expiresAtMs } of rowsById.values()) {
    const remainingMs = Math.max(0, expiresAtMs - nowMs);
    setText(remaining, remainingMs === 0 ? 'due' : formatDuration(remainingMs));
    bar.value = remainingMs;
  }
}

function parseLease(
  { id, granted_ttl_ms, keys = [], key_count = '0' }: ExpiringLease,
  seenRevision: bigint,
): SeenLease {
  const texts = keys.map((key) => decodeUtf8(decodeBase64(key)));
  return { id, ttlMs: Number(granted_ttl_ms), keys: texts, keyCount: Number(key_count), seenRevision };
}

function hasOnlyLocks({ id, keys, keyCount }: SeenLease): boolean {
  return keys.filter((key) => lockOf(key, id) !== undefined).length === keyCount;
}

function newRow(seen: SeenLease): Row {
  const remaining = element('span');
  const bar = element('progress');
  bar.setAttribute('aria-hidden', 'true');
  const ttl = formatTtl(seen.ttlMs);
  const row = element('tr');
  row.append(element('td', 'remaining', remaining, bar), element('td', 'id', formatId(seen.id)));
  row.append(element('td', 'keys'), element('td', 'ttl', ttl));
  return { row, remaining, bar, seen, expiresAtMs: 0 };
}

/** Names only as many keys as fit a short row. A member may have truncated them, so their ends are not shown. */
function formatKeys({ keys = [], key_count = '0' }: ExpiringLease): string {
  const texts = keys.map((key) => truncate(withoutNamespace(formatKey(key)), keysLengthMax));
  while (texts.length > 1 && texts.join(', ').length > keysLengthMax) texts.pop();
  const more = Number(key_count) - texts.length;
  return texts.length === 0 ? '' : `${texts.join(', ')}${more > 0 ? ` and ${formatCount(more)} more` : ''}`;
}
