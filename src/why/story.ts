/** The lines of `leasectl why` about one lease. */
import type { Account, Ended, Gap, Renewal } from './account.ts';
import type { Holding } from './holdings.ts';
import type { Clock } from './sentence.ts';

/** What it is about, and what is said of it. */
export type Row = readonly [string, string];

const dayMs = 24 * 60 * 60 * 1_000;

/** Time of day on this host, with the date if it was another day. */
export function clockText(atMs: number, nowMs: number): string {
  const two = (number: number): string => String(number).padStart(2, '0');
  const at = new Date(atMs);
  const time = [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(':');
  const day = `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;
  return nowMs - atMs < dayMs / 2 ? time : `${day} ${time}`;
}

/** `36 ms`, `8.2 s`, `17 min`. */
export function spanText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  const [unitMs, unit] = ms < 600_000 ? [1_000, 's'] : ms < 6_000_000 ? [60_000, 'min'] : [3_600_000, 'h'];
  return `${Number((ms / unitMs).toFixed(1))} ${unit}`;
}

export function storyOf(id: bigint, account: Account, so: string, clock: Clock): readonly Row[] {
  const { life, end, renewal, leads, freezes, missing } = account;
  const rows: Row[] = [];
  if (life !== undefined && life.leftMs === 0)
    rows.push([`lease ${hex16(id)}`, `lives, and no leader says for how long${keysText(life)}`]);
  else if (life !== undefined)
    rows.push([
      `lease ${hex16(id)}`,
      `lives: ${spanText(life.leftMs)} left of ${spanText(life.grantedMs)}${keysText(life)}`,
    ]);
  else if (end !== undefined) rows.push([`lease ${hex16(id)}`, endText(end, clock)]);
  else if (account.remembersMs === 0) rows.push([`lease ${hex16(id)}`, 'not known, as no member tells']);
  else rows.push([`lease ${hex16(id)}`, `not known; members remember the last ${spanText(account.remembersMs)}`]);
  if (renewal !== undefined) rows.push([renewal.isGrant ? '  granted' : '  last renewed', renewalText(renewal, clock)]);
  else if (life !== undefined) rows.push(['  last renewed', 'not through a member that answers']);
  if (leads.length > 1)
    rows.push([
      '  meanwhile',
      leads
        .slice(1)
        .map(({ leader, agoMs }) => `${clock(agoMs)} ${leader ?? 'nobody'} leads`)
        .join(', '),
    ]);
  for (const freeze of freezes) rows.push(['  frozen', freezeText(freeze, clock)]);
  for (const { name, why } of missing) rows.push([`  ${name}`, why]);
  if (so !== '' && end !== undefined) rows.push(['  so', so]);
  return rows;
}

/** One who holds a key, or did. The lease's own story follows where it tells why that was over. */
export function holderRows(
  { key, lease, from, to, cause }: Holding,
  account: Account | undefined,
  story: readonly Row[] = [],
): Row[] {
  const indented = story.map(([what, text], at): Row => [at === 0 ? `  ${what}` : what, text]);
  if (to === undefined) {
    const without = lease === 0n ? ', without a lease: nobody has to renew it' : '';
    return [[key, `holds it since ${sinceText(from)}${without}`], ...indented];
  }
  const held = `held it from ${sinceText(from)} to revision ${to}`;
  if (account?.end?.revision === to) return [[key, `${held}, when its lease ended`], ...indented];
  if (cause === 'expired' || cause === 'revoked') {
    const how = cause === 'expired' ? 'expired' : 'was revoked';
    return [[key, `${held}, when its lease ${how}; members have been started since and know no more`]];
  }
  // A holder that no longer believes in its lease deletes its key, if it can.
  if (account?.end?.cause === 'expired')
    return [[key, `${held}, when a client deleted or replaced it; its lease expired later`], ...indented];
  const isKnown = cause !== undefined || lease === 0n || account?.life !== undefined;
  return [
    [key, `${held}, when ${isKnown ? 'a client deleted or replaced it' : 'it was deleted; nobody remembers why'}`],
  ];
}

function freezeText({ fromAgoMs, toAgoMs }: Gap, clock: Clock): string {
  if (toAgoMs === 0) return `since ${clock(fromAgoMs)}: no lease runs out, renewed or not`;
  return `from ${clock(fromAgoMs)} to ${clock(toAgoMs)}: no lease ran out for ${spanText(fromAgoMs - toAgoMs)}`;
}

/** As `lease list` prints it. */
function hex16(id: bigint): string {
  return id < 0n ? `-${(-id).toString(16).padStart(15, '0')}` : id.toString(16).padStart(16, '0');
}

function sinceText(revision: bigint): string {
  return revision === 0n ? 'before the last compaction' : `revision ${revision}`;
}

function endText(end: Ended, clock: Clock): string {
  const { cause, agoMs, isOlder, grantedMs, lateMs, revision } = end;
  const how = { unknown: 'ended', expired: 'expired', revoked: 'was revoked', emptied: 'ended' }[cause];
  const what = `of ${spanText(grantedMs)} ${how}`;
  const when = isOlder ? `before ${clock(agoMs)}` : `at ${clock(agoMs)}`;
  const late = lateMs > 0 ? `, ${spanText(lateMs)} after its time` : '';
  return `${what} ${when}${late}${keysText(end)}${revision > 0n ? ` (revision ${revision})` : ''}`;
}

function keysText({ keyCount, key }: { readonly keyCount: number; readonly key: Uint8Array }): string {
  if (keyCount === 0) return ', without keys';
  const name = key.length === 0 ? '' : `: ${new TextDecoder().decode(key)}${keyCount > 1 ? ', …' : ''}`;
  return `, with ${keyCount} ${keyCount === 1 ? 'key' : 'keys'}${name}`;
}

function renewalText({ agoMs, through, address, user }: Renewal, clock: Clock): string {
  const who = address === '' ? '' : `, by ${address}${user === '' ? '' : `, user ${user}`}`;
  return `at ${clock(agoMs)} (${spanText(agoMs)} ago) through ${through}${who}`;
}
