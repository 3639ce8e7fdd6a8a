/** What happened and why, from the logs of all members: each event once, in plain words. Pure. */
import type { LogLine, Look } from './member.ts';
import { nameOf } from './text.ts';

/** Why a lease and its keys are gone. `deleted`: it ended with its last key. */
export type Cause = 'expired' | 'revoked' | 'deleted';

export interface Happening {
  readonly cause?: Cause;
  readonly atMs: number;
  readonly level: string;
  readonly text: string;
  readonly details: string;
}

/** Events of their own, even if they look alike; all members write of them at about the same time. Other lines may come again and again. */
const changes = /^(elected leader|lost leader|started|stopping|added|removed|a member)/;
const sameChangeMs = 5_000;
const sameTroubleMs = 10 * 60_000;
/** Steps of every start, of which `started` tells enough. */
const dull = /^(serving|published|ready to serve|empty data directory|first formation|no member of the cluster)/;
/** Fields of a change that only some members know. */
const causes = ['after', 'why'];
const shownMax = 40;

interface Told {
  atMs: number;
  details: string;
  readonly level: string;
  text: string;
  /** How often each member says so. */
  readonly by: Map<string, number>;
}

/** Newest first. `more`: what the page has seen itself. */
export function happenings({ members }: Look, more: readonly Happening[]): readonly Happening[] {
  const names = new Map(members.map((member) => [member.id, nameOf(member)]));
  const lines = members.flatMap((member) =>
    (member.report?.lines ?? []).map((line) => ({ line, by: nameOf(member), atMs: Number(line.time_ms ?? 0) })),
  );
  const all: Told[] = [];
  const latest = new Map<string, Told>();
  for (const { line, by, atMs } of lines.sort((a, b) => a.atMs - b.atMs)) {
    if (dull.test(line.text ?? '')) continue;
    const { text, details } = sentence(line, names);
    const isChange = changes.test(line.text ?? '');
    const key = isChange ? `${line.text} ${factsOf(line)}` : text;
    const known = latest.get(key);
    // A member that comes later learns only then who leads.
    const isLearning = line.text === 'elected leader' && known?.by.has(by) === false;
    if (known === undefined || (atMs - known.atMs > (isChange ? sameChangeMs : sameTroubleMs) && !isLearning)) {
      const told = { atMs, level: line.level ?? '', text, details, by: new Map([[by, 1]]) };
      latest.set(key, told);
      all.push(told);
      continue;
    }
    known.by.set(by, (known.by.get(by) ?? 0) + 1);
    // Some members know more than others: whom the leader follows, and why.
    if (text.length > known.text.length) known.text = text;
    if (!isChange) Object.assign(known, { atMs, details });
  }
  const fromLogs = all.map(({ by, details, ...event }) => {
    const times = Math.max(...by.values());
    const often = times > 1 ? `${times} times` : '';
    return {
      ...event,
      details: [details, often, `says ${[...by.keys()].sort().join(', ')}`].filter(Boolean).join(' · '),
    };
  });
  return [...fromLogs, ...more].sort((a, b) => b.atMs - a.atMs).slice(0, shownMax);
}

function factsOf({ fields = '{}' }: LogLine): string {
  return JSON.stringify(JSON.parse(fields), (name, value: unknown) => (causes.includes(name) ? undefined : value));
}

/** A line in words; ids of members become names. */
function sentence(
  { text = '', fields = '{}' }: LogLine,
  names: ReadonlyMap<string, string>,
): Pick<Happening, 'text' | 'details'> {
  const { leader, term, after, why, ...rest } = JSON.parse(fields) as Readonly<Record<string, unknown>>;
  // Ids are texts, as all 64-bit numbers are.
  const one = (value: unknown): string =>
    typeof value === 'string' ? (names.get(value) ?? value) : JSON.stringify(value);
  const shown = (value: unknown): string => [value].flat().map(one).join(', ');
  const inTerm = term === undefined ? '' : `term ${shown(term)}`;
  const cause = why === undefined ? '' : `: ${shown(why)}`;
  if (text === 'elected leader')
    return {
      text: `${shown(leader)} leads${after === undefined ? '' : ` after ${shown(after)}${cause}`}`,
      details: inTerm,
    };
  if (text === 'lost leader') {
    const who = leader === undefined ? 'The leader' : shown(leader);
    return { text: `${who} leads no more${cause}`, details: inTerm };
  }
  if (text === 'started') return { text: `${shown(rest['name'])} started`, details: `start ${shown(rest['boot'])}` };
  if (text === 'request stats')
    return { text: `Slow: ${shown(rest['response type'])}`, details: `took ${shown(rest['time spent'])}` };
  // How often a member saw it since it last said so: the page counts itself.
  const { times: _times, ...told } = rest;
  const details = Object.entries({ leader, term, after, why, ...told }).filter(([, value]) => value !== undefined);
  return {
    text: text.charAt(0).toUpperCase() + text.slice(1),
    details: details
      .map(([name, value]) => (name.endsWith('Ms') ? `${name.slice(0, -2)} ${value} ms` : `${name} ${shown(value)}`))
      .join(', '),
  };
}
