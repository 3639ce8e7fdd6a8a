/** Shows the leases that expire next, and counts down their TTLs between polls. */

import { decodeUtf8 } from '../../../client/listing/text.ts';
import type { ExpiringLease, ExpiringLeases } from '../api.ts';
import { byId, element, setText } from '../dom.ts';
import { decodeBase64, formatCount, formatDuration, formatId, formatKey, formatTtl } from '../format.ts';

const table = byId('leases');
const rows = table.querySelector('tbody') as HTMLTableSectionElement;
const note = byId('leases-note');

/** A lease that was removed from the table. */
export interface RemovedLease {
  readonly id: string;
  readonly ttlMs: number;
  /** Up to five of its `keyCount` keys. */
  readonly keys: readonly string[];
  readonly keyCount: number;
  /** Whether its TTL had run out. */
  readonly isDue: boolean;
}

/** A removed lease counts as expired if its countdown was this close to zero. That covers the polling interval. */
const dueWithinMs = 1_500;

interface Row {
  readonly row: HTMLTableRowElement;
  readonly remaining: HTMLElement;
  readonly bar: HTMLProgressElement;
  lease: ExpiringLease;
  expiresAtMs: number;
}

/** Keyed by lease ID, so that a lease keeps its DOM element. */
const rowsById = new Map<string, Row>();

/**
 * Updates the table and returns the removed leases. A lease is removed when it ends or when others
 * expire sooner.
 */
export function showLeases({ leases = [], count: all = '0', exact = false }: ExpiringLeases): readonly RemovedLease[] {
  const total = Number(all);
  table.hidden = leases.length === 0;
  const selection = exact ? 'the next to expire' : 'others may expire sooner';
  if (total === 0) setText(note, 'No leases. Create one with: leasectl lease grant 60');
  else if (total > leases.length) setText(note, `${formatCount(leases.length)} of ${formatCount(total)}: ${selection}`);
  else setText(note, `${formatCount(total)} in total`);
  const nowMs = performance.now();
  const ids = new Set(leases.map(({ id }) => id));
  const removed: RemovedLease[] = [];
  for (const [id, { row, lease, expiresAtMs }] of rowsById) {
    if (ids.has(id)) continue;
    removed.push({
      id,
      ttlMs: Number(lease.granted_ttl_ms),
      keys: (lease.keys ?? []).map((key) => decodeUtf8(decodeBase64(key))),
      keyCount: Number(lease.key_count ?? 0),
      isDue: expiresAtMs - nowMs < dueWithinMs,
    });
    row.remove();
    rowsById.delete(id);
  }
  leases.forEach((lease, index) => {
    const entry = rowsById.get(lease.id) ?? newRow(lease);
    rowsById.set(lease.id, entry);
    entry.expiresAtMs = nowMs + Number(lease.ttl_ms ?? 0);
    entry.bar.max = Number(lease.granted_ttl_ms);
    entry.lease = lease;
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

function newRow(lease: ExpiringLease): Row {
  const remaining = element('span');
  const bar = element('progress');
  bar.setAttribute('aria-hidden', 'true');
  const ttl = formatTtl(Number(lease.granted_ttl_ms));
  const row = element('tr');
  row.append(element('td', 'remaining', remaining, bar), element('td', 'id', formatId(lease.id)));
  row.append(element('td', 'keys'), element('td', 'ttl', ttl));
  return { row, remaining, bar, lease, expiresAtMs: 0 };
}

function formatKeys({ keys = [], key_count = '0' }: ExpiringLease): string {
  const more = Number(key_count) - keys.length;
  const texts = keys.map(formatKey);
  return texts.length === 0 ? '' : `${texts.join(', ')}${more > 0 ? ` and ${formatCount(more)} more` : ''}`;
}
