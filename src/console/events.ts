/** Merges the logs of all members into a deduplicated list of readable events. Performs no I/O. */
import type { ClusterStatus, LogLine } from './api.ts';
import { formatId, memberName } from './format.ts';

/** Why a lease ended. `deleted` applies to a key-bound lease whose last key was deleted. */
export type Cause = 'expired' | 'revoked' | 'deleted';

export interface ClusterEvent {
  readonly cause?: Cause;
  readonly atMs: number;
  readonly level: string;
  readonly text: string;
  readonly details: string;
}

// The patterns in this file must also match the messages of release 0.2.0, whose members appear during a rolling
// upgrade.

/**
 * State changes, which all members log at about the same time. They are merged within a short window; other lines,
 * within a long one.
 */
const stateChanges = /^(elected leader|lost leader|started|stopping|added|removed|a member)/;
const changeWindowMs = 5_000;
const repeatWindowMs = 10 * 60_000;
/** Routine startup messages, which the `started` event already covers. */
const routineMessages =
  /^(serving|published|ready to serve|empty data directory|first formation|no member of the cluster)/;
/** Fields of a leader change that only some members know: the previous leader and the cause. */
const optionalFields = ['after', 'why'];
const shownMax = 40;

interface MergedEvent {
  atMs: number;
  details: string;
  readonly level: string;
  text: string;
  readonly countByMember: Map<string, number>;
}

/** Returns the events, newest first. `observed` are events that the page detected itself. */
export function mergeEvents({ members }: ClusterStatus, observed: readonly ClusterEvent[]): readonly ClusterEvent[] {
  const names = new Map(members.map((member) => [member.id, memberName(member)]));
  const lines = members.flatMap((member) =>
    (member.report?.lines ?? []).map((line) => ({ line, source: memberName(member), atMs: Number(line.time_ms ?? 0) })),
  );
  const all: MergedEvent[] = [];
  const latest = new Map<string, MergedEvent>();
  for (const { line, source, atMs } of lines.sort((a, b) => a.atMs - b.atMs)) {
    if (routineMessages.test(line.text ?? '')) continue;
    const { text, details } = formatLine(line, names);
    const isChange = stateChanges.test(line.text ?? '');
    const key = isChange ? `${line.text} ${identifyingFields(line)}` : text;
    const existing = latest.get(key);
    // A member that connects later logs the same election later.
    const isLateReport = line.text === 'elected leader' && existing?.countByMember.has(source) === false;
    const windowMs = isChange ? changeWindowMs : repeatWindowMs;
    if (existing === undefined || (atMs - existing.atMs > windowMs && !isLateReport)) {
      const merged = { atMs, level: line.level ?? '', text, details, countByMember: new Map([[source, 1]]) };
      latest.set(key, merged);
      all.push(merged);
      continue;
    }
    existing.countByMember.set(source, (existing.countByMember.get(source) ?? 0) + 1);
    // Prefer the longest text, because only some members know the previous leader and the cause.
    if (text.length > existing.text.length) existing.text = text;
    if (!isChange) Object.assign(existing, { atMs, details });
  }
  const fromLogs = all.map(({ countByMember, details, ...event }) => {
    const times = Math.max(...countByMember.values());
    const repeats = times > 1 ? `${times} times` : '';
    const loggedBy = `logged by ${[...countByMember.keys()].sort().join(', ')}`;
    return { ...event, details: [details, repeats, loggedBy].filter(Boolean).join(' · ') };
  });
  return [...fromLogs, ...observed].sort((a, b) => b.atMs - a.atMs).slice(0, shownMax);
}

function identifyingFields({ fields = '{}' }: LogLine): string {
  return JSON.stringify(JSON.parse(fields), (name, value: unknown) =>
    optionalFields.includes(name) ? undefined : value,
  );
}

/** Formats a log line, replacing member IDs with names. */
function formatLine(
  { text = '', fields = '{}' }: LogLine,
  names: ReadonlyMap<string, string>,
): Pick<ClusterEvent, 'text' | 'details'> {
  const { leader, term, after, why, ...rest } = JSON.parse(fields) as Record<string, unknown>;
  // The log has decimal lease IDs, and the rest of the page hexadecimal ones.
  if (/^\d+$/.test(String(rest['lease']))) rest['lease'] = formatId(String(rest['lease']));
  // IDs are strings, like all 64-bit integers.
  const formatScalar = (value: unknown): string =>
    typeof value === 'string' ? (names.get(value) ?? value) : JSON.stringify(value);
  const formatValue = (value: unknown): string => [value].flat().map(formatScalar).join(', ');
  const inTerm = term === undefined ? '' : `term ${formatValue(term)}`;
  const cause = why === undefined ? '' : `: ${formatValue(why)}`;
  if (text === 'elected leader') {
    return {
      text: `${formatValue(leader)} became leader${after === undefined ? '' : ` after ${formatValue(after)}${cause}`}`,
      details: inTerm,
    };
  }
  if (text === 'lost leader') {
    const leaderName = leader === undefined ? 'The leader' : formatValue(leader);
    return { text: `${leaderName} lost leadership${cause}`, details: inTerm };
  }
  if (text === 'started') {
    return { text: `${formatValue(rest['name'])} started`, details: `boot ${formatValue(rest['boot'])}` };
  }
  if (text === 'request stats') {
    return { text: `Slow: ${formatValue(rest['response type'])}`, details: `took ${formatValue(rest['time spent'])}` };
  }
  // Drop the member's own repeat count, because the page counts repeats itself.
  const details = Object.entries({ leader, term, after, why, ...rest })
    .filter(([name, value]) => name !== 'times' && value !== undefined)
    .map(([name, value]) =>
      name.endsWith('Ms') ? `${name.slice(0, -2)} ${value} ms` : `${name} ${formatValue(value)}`,
    );
  return { text: text.charAt(0).toUpperCase() + text.slice(1), details: details.join(', ') };
}
