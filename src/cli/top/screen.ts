/** What `leasectl top` shows, as lines of text. Pure: `top-command.ts` asks the members and writes to the terminal. */
import type { Messages } from '../../client/wire/codec.ts';
import { describeClients, describeProblems } from '../../why/health.ts';
import { bytesText, escaped, quoteGo } from '../go-text.ts';
import { columns } from '../output/columns.ts';
import { grouped } from '../output/text.ts';
import type { Style } from '../style.ts';

/** All that the members said at one time. */
export interface Look {
  readonly atMs: number;
  readonly members: Messages['LookResponse']['members'];
  /** Undefined if the leases cannot be listed now, which needs a leader. */
  readonly soonest: Messages['SoonestResponse'] | undefined;
}

/** Size of the terminal. */
export interface Size {
  readonly columns: number;
  readonly rows: number;
}

type Member = Look['members'][number];

const barCells = 10;
const clientsShown = 5;

/** `before`: an earlier response, for rates. Leases fill the rows that remain. */
export function screen(now: Look, before: Look | undefined, size: Size, style: Style): readonly string[] {
  const cut = (line: string): string => [...line].slice(0, size.columns).join('');
  const section = ([titles = '', ...rows]: readonly string[], isBad: readonly boolean[] = []): readonly string[] => [
    '',
    style.name(cut(titles)),
    ...rows.map((row, i) => (isBad[i] ? style.bad(cut(row)) : cut(row))),
  ];
  const members = now.members.map((member) => ({ ...member, name: member.name || member.id.toString(16) }));
  const clients = describeClients(members).slice(0, clientsShown);
  const memberLines = columns([memberTitles, ...members.map((member) => memberCells(member, now, before))], 2);
  const clientLines = columns(
    [clientTitles, ...clients.map(({ client, member, load }) => [escaped(client), escaped(member), load])],
    2,
  );
  const head = [
    style.title(cut(summary(now))),
    ...warnings(members).map((line) => style.bad(cut(escaped(line)))),
    ...section(
      memberLines,
      members.map(({ report }) => !report),
    ),
    ...(clients.length === 0
      ? []
      : section(
          clientLines,
          clients.map(({ isThrottled }) => isThrottled),
        )),
  ];
  const leases = now.soonest?.leases.slice(0, Math.max(1, size.rows - head.length - 3)) ?? [];
  return [...head, ...section(columns([leaseTitles, ...leases.map(leaseCells)], 4))].slice(0, size.rows);
}

function warnings(members: Look['members']): readonly string[] {
  const errors = members.flatMap(({ name, report }) => report?.errors.map((error) => `${name}: ${error}`) ?? []);
  return [...errors, ...describeProblems(members).map(({ text }) => text)];
}

function summary({ members, soonest }: Look): string {
  const answers = members.filter(({ report }) => report !== null && report !== undefined);
  const term = answers.reduce((highest, { report }) => (report && report.term > highest ? report.term : highest), 0n);
  const all = members.length === 1 ? '1 member' : `${members.length} members`;
  const some = answers.length < members.length ? `, ${members.length - answers.length} silent` : '';
  const leases = soonest && `${grouped(soonest.count)} ${soonest.count === 1n ? 'lease' : 'leases'}`;
  return `${all}${some} · term ${term} · ${leases ?? 'leases unavailable'}`;
}

const memberTitles = [
  'MEMBER',
  'ROLE',
  'RELEASE',
  'APPLIED',
  'SIZE',
  'ROUND TRIP',
  'RENEWED/s',
  'ENDED/s',
  'ENDED LATE',
];

function memberCells(member: Member, now: Look, before: Look | undefined): readonly string[] {
  const { id, name, isLearner, report } = member;
  const label = escaped(name);
  if (!report) return [label, 'no answer'];
  const past = before?.members.find((each) => each.id === id)?.report;
  const seconds = before === undefined ? 0 : (now.atMs - before.atMs) / 1_000;
  // After a restart totals begin anew.
  const grown = (total: bigint, was: bigint | undefined): number | undefined =>
    was === undefined || was > total || seconds <= 0 ? undefined : Number(total - was);
  const rate = (count: number | undefined): string =>
    count === undefined ? '-' : grouped(BigInt(Math.round(count / seconds)));
  const ended = grown(report.expiries, past?.expiries);
  const late = grown(report.expiryLagMs, past?.expiryLagMs);
  return [
    label,
    report.leader === id ? 'leader' : isLearner ? 'learner' : 'follower',
    escaped(report.release),
    grouped(report.appliedIndex),
    bytesText(report.sizeBytes),
    roundTrip(id, now.members),
    rate(grown(report.renewals, past?.renewals)),
    rate(ended),
    ended === undefined || ended === 0 || late === undefined ? '-' : `${Math.round(late / ended)} ms`,
  ];
}

/** From the leader to the member. */
function roundTrip(id: bigint, members: Look['members']): string {
  const leader = members.find((each) => each.report?.leader === each.id);
  const found = leader?.report?.roundTrips.find(({ member }) => member === id);
  return found === undefined ? '-' : `${(Number(found.microseconds) / 1_000).toFixed(1)} ms`;
}

const clientTitles = ['HEAVIEST CLIENTS', 'MEMBER', 'LOAD'];
const leaseTitles = ['ENDS IN', '', 'OF', 'LEASE', 'KEYS'];

function leaseCells({ id, ttlMs, grantedTtlMs, keys, keyCount }: Messages['SoonLease']): readonly string[] {
  const share = grantedTtlMs > 0n ? Math.max(0, Math.min(1, Number(ttlMs) / Number(grantedTtlMs))) : 0;
  const full = Math.round(share * barCells);
  const more = keyCount > BigInt(keys.length) ? `and ${grouped(keyCount - BigInt(keys.length))} more` : '';
  return [
    ttlMs > 0n ? `${(Number(ttlMs) / 1_000).toFixed(1)} s` : 'due',
    '█'.repeat(full) + '░'.repeat(barCells - full),
    `${Number(grantedTtlMs) / 1_000} s`,
    BigInt.asUintN(64, id).toString(16),
    [...keys.map((key) => quoteGo(key).slice(1, -1)), more].filter(Boolean).join('  ') || '-',
  ];
}
