/** Merges the logs of all members into a list of events without repeats. Performs no I/O. */
import type { ClusterStatus } from './api.ts';
import { formatId, memberName } from './format.ts';
import { type Fields, type Sentence, toSentence } from './log-sentences.ts';

export interface ClusterEvent {
  readonly atMs: number;
  readonly level: string;
  readonly text: string;
  readonly details: string;
  /** Events of the same origin that follow each other closely have one cause. */
  readonly origin?: string | undefined;
  /** The view of the lock, job or group that it is about. */
  readonly href?: string | undefined;
}

/** An event with the others that had the same cause, oldest first. */
export interface EventGroup extends ClusterEvent {
  readonly related: readonly ClusterEvent[];
}

interface ParsedLine {
  readonly atMs: number;
  readonly level: string;
  readonly message: string;
  readonly fields: Fields;
  /** The name of the member that logged it. */
  readonly source: string;
}

/** These lines become events in `losses.ts`, together with what the page observes about the same lease. */
export const lostLeaseMessage = 'a previously renewed lease expired';
const shownMax = 60;
/** The leases of a process that dies expire within their TTL, and members notice a death within seconds. */
const sameCauseMs = 15_000;

interface MergedEvent {
  readonly first: ParsedLine;
  last: ParsedLine;
  readonly sentences: Sentence[];
  readonly countBySource: Map<string, number>;
}

/** Returns the lines of all members, oldest first. */
export function parseLines({ members }: ClusterStatus): readonly ParsedLine[] {
  const lines = members.flatMap((member) =>
    (member.report?.lines ?? []).map(({ time_ms = '0', level = '', text = '', fields = '{}' }) => ({
      atMs: Number(time_ms),
      level,
      message: text,
      fields: JSON.parse(fields) as Fields,
      source: memberName(member),
    })),
  );
  return lines.sort((a, b) => a.atMs - b.atMs);
}

/** Returns the events, newest first. `observed` are events that the page detected itself. */
export function mergeEvents(status: ClusterStatus, observed: readonly ClusterEvent[]): readonly ClusterEvent[] {
  const lines = parseLines(status).filter(({ message }) => message !== lostLeaseMessage);
  const names = collectNames(status, lines);
  const all: MergedEvent[] = [];
  const latest = new Map<string, MergedEvent>();
  for (const line of lines) {
    const sentence = toSentence({ ...line, member: (field) => nameOf(line.fields[field], names) });
    if (sentence === undefined) continue;
    let event = latest.get(sentence.topic);
    const isNewState = event?.sentences[0]?.state !== sentence.state;
    if (event === undefined || isNewState || line.atMs - event.last.atMs > sentence.windowMs) {
      event = { first: line, last: line, sentences: [], countBySource: new Map() };
      latest.set(sentence.topic, event);
      all.push(event);
    }
    event.last = line;
    event.sentences.push(sentence);
    event.countBySource.set(line.source, (event.countBySource.get(line.source) ?? 0) + 1);
  }
  return [...observed, ...all.map(toEvent).reverse()].sort((a, b) => b.atMs - a.atMs).slice(0, shownMax);
}

/** Takes and returns the newest first. The first warning of a group stands for it. */
export function groupEvents(events: readonly ClusterEvent[]): readonly EventGroup[] {
  const groups: ClusterEvent[][] = [];
  for (const event of events.toReversed()) {
    const group = groups.findLast(([first]) => event.origin !== undefined && first?.origin === event.origin);
    if (group !== undefined && event.atMs - (group[0] as ClusterEvent).atMs <= sameCauseMs) group.push(event);
    else groups.push([event]);
  }
  return groups
    .map((group) => {
      const lead = group.find(({ level }) => level !== 'info') ?? (group[0] as ClusterEvent);
      return { ...lead, related: group.filter((each) => each !== lead) };
    })
    .sort((a, b) => b.atMs - a.atMs);
}

function toEvent({ first, last, sentences, countBySource }: MergedEvent): ClusterEvent {
  const sources = [...countBySource.keys()];
  const { text, details = '', level = first.level, windowMs, origin } = sentences.at(-1) as Sentence;
  if (windowMs === Number.POSITIVE_INFINITY) {
    // These lines report one fact. Prefer the longest text, because only some members know its cause.
    const [longest = ''] = sentences.map((each) => each.text(sources)).sort((a, b) => b.length - a.length);
    return { atMs: first.atMs, level, text: longest, details, origin };
  }
  const times = Math.max(...countBySource.values());
  const { atMs } = times > 1 ? last : first;
  return {
    atMs,
    level,
    origin,
    text: text(sources),
    details: times > 1 ? `${details} Logged ${times} times.`.trim() : details,
  };
}

/** A removed member is no longer listed, but earlier lines may have its name. */
function collectNames({ members }: ClusterStatus, lines: readonly ParsedLine[]): ReadonlyMap<unknown, string> {
  const logged = lines.flatMap(({ fields: { member, name } }) =>
    member !== undefined && typeof name === 'string' ? [[member, name] as const] : [],
  );
  return new Map([...logged, ...members.flatMap(({ id, name }) => (name ? [[id, name] as const] : []))]);
}

function nameOf(id: unknown, names: ReadonlyMap<unknown, string>): string {
  return names.get(id) ?? (/^\d+$/.test(String(id)) ? `Member ${formatId(String(id))}` : String(id ?? '(unknown)'));
}
