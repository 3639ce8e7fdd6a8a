/** Shows the leases that end next, and counts their time down between two answers. */
import { byId, element, say } from './dom.ts';
import type { Soonest, SoonLease } from './member.ts';
import { count, hex, keyText, span } from './text.ts';

const table = byId('leases');
const rows = table.querySelector('tbody') as HTMLTableSectionElement;
const note = byId('leases-note');

/** A lease that has left the list. */
export interface LeftLease {
  readonly id: string;
  readonly ttl: string;
  readonly keys: string;
  /** Its time was over. */
  readonly isDue: boolean;
  /** When it left. */
  readonly goneMs: number;
}

/** Answers are a moment apart. */
const dueWithinMs = 1_500;

interface Row {
  readonly row: HTMLTableRowElement;
  readonly left: HTMLElement;
  readonly bar: HTMLProgressElement;
  endsMs: number;
}

/** By lease id, so that a row stays the same element while its lease lives. */
const shown = new Map<string, Row>();

/** Returns the leases that have left the list, those that were due first: they have ended, or others end sooner now. */
export function showLeases({ leases = [], count: all = '0', exact = false }: Soonest): readonly LeftLease[] {
  const total = Number(all);
  table.hidden = leases.length === 0;
  const which = exact ? 'the soonest' : 'those with the shortest TTLs; the leader knows exactly';
  if (total === 0) say(note, 'There are none. One is made by: leasectl lease grant 60');
  else
    say(
      note,
      total > leases.length ? `${count(leases.length)} of ${count(total)}: ${which}` : `${count(total)} in all`,
    );
  const nowMs = performance.now();
  const ids = new Set(leases.map(({ id }) => id));
  const left: LeftLease[] = [];
  for (const [id, { row, endsMs }] of shown) {
    if (ids.has(id)) continue;
    const [, , keys, ttl] = Array.from(row.cells, (cell) => cell.textContent);
    left.push({ id, isDue: endsMs - nowMs < dueWithinMs, ttl: ttl ?? '', keys: keys ?? '', goneMs: nowMs });
    row.remove();
    shown.delete(id);
  }
  leases.forEach((lease, at) => {
    const each = shown.get(lease.id) ?? newRow(lease);
    shown.set(lease.id, each);
    each.endsMs = nowMs + Number(lease.ttl_ms ?? 0);
    each.bar.max = Number(lease.granted_ttl_ms);
    say(each.row.cells[2] as HTMLElement, keysOf(lease));
    if (rows.children[at] !== each.row) rows.insertBefore(each.row, rows.children[at] ?? null);
  });
  countDown();
  return left.sort((a, b) => Number(b.isDue) - Number(a.isDue));
}

/** Call it often. */
export function countDown(): void {
  const nowMs = performance.now();
  for (const { left, bar, endsMs } of shown.values()) {
    const leftMs = Math.max(0, endsMs - nowMs);
    say(left, leftMs === 0 ? 'due' : span(leftMs));
    bar.value = leftMs;
  }
}

function newRow({ id, granted_ttl_ms }: SoonLease): Row {
  const left = element('span');
  const bar = element('progress');
  bar.setAttribute('aria-hidden', 'true');
  const row = element('tr', '', element('td', 'left', left, bar), element('td', 'id', hex(id)), element('td', 'keys'));
  row.append(element('td', 'ttl', span(Number(granted_ttl_ms)).replace('.0', '')));
  return { row, left, bar, endsMs: 0 };
}

function keysOf({ keys = [], key_count = '0' }: SoonLease): string {
  const more = Number(key_count) - keys.length;
  const texts = keys.map(keyText);
  return texts.length === 0 ? 'none' : `${texts.join(', ')}${more > 0 ? ` and ${count(more)} more` : ''}`;
}
