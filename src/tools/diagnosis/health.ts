/** Describes members' problems and heaviest clients, alike for `leasectl doctor`, `leasectl top` and the console. */

/** The parts of a member's report that concern its health. */
interface HealthReport<Id> {
  /** The problems that this member observes, in itself or in another `member`. */
  readonly problems: readonly { readonly member: Id; readonly kind: string }[];
  /** The longest pause of the member's process in the last ten minutes. */
  readonly longestPauseMs: bigint;
}

export interface ReportingMember<Id> {
  readonly id: Id;
  readonly name: string;
  readonly report: HealthReport<Id> | null | undefined;
}

export interface DescribedProblem<Id> {
  /** The member that `text` names first. */
  readonly member: Id;
  readonly topic: 'disks' | 'peer links' | 'pauses' | 'free space';
  readonly text: string;
}

const guide = 'docs/operate/troubleshooting.md';

export const problemRemedies: Readonly<Record<DescribedProblem<unknown>['topic'], string>> = {
  disks: `check that member's volume and what else writes to it: ${guide}#slow-or-hung-disk`,
  'peer links': `check firewalls and routes between the peer ports in both directions, and the members' CPU: ${guide}#broken-peer-link`,
  'free space': 'free disk space or memory on that member, which then recovers by itself: docs/OPERATING.md#space',
  pauses: `look for CPU limits, swapping, and snapshots or migrations of the virtual machine: ${guide}#long-pauses`,
};

const diskKinds = ['slow_disk', 'hung_disk'];
const spaceKinds = ['full_disk', 'low_memory'];
/** The default election timeout. */
const longPauseMs = 1_000n;

/** Lists each problem once, however many members observe it. */
export function describeProblems<Id>(members: readonly ReportingMember<Id>[]): DescribedProblem<Id>[] {
  const observed = members.flatMap((observer) =>
    (observer.report?.problems ?? []).flatMap(({ member, kind }) => {
      const subject = members.find(({ id }) => id === member);
      if (subject === undefined) return [];
      // If A's messages do not reach B, B reports A as unreachable and A reports a one-way link. Keep only the more
      // precise second report.
      if (kind === 'unreachable' && observes(subject, observer.id, 'one_way_link')) return [];
      return [describe(kind, subject, observer)];
    }),
  );
  const distinct = new Map([...observed, ...members.flatMap(longPause)].map((problem) => [problem.text, problem]));
  return [...distinct.values()].sort((a, b) => a.text.localeCompare(b.text, 'en'));
}

function observes<Id>({ report }: ReportingMember<Id>, subject: Id, ...kinds: readonly string[]): boolean {
  return report?.problems.some(({ member, kind }) => member === subject && kinds.includes(kind)) ?? false;
}

function describe<Id>(kind: string, subject: ReportingMember<Id>, observer: ReportingMember<Id>): DescribedProblem<Id> {
  // A member reports `cut_off` when it cannot serve clients, because of either its disk or its peer links.
  const isDisk = kind === 'cut_off' ? observes(subject, subject.id, ...diskKinds) : diskKinds.includes(kind);
  const topic = spaceKinds.includes(kind) ? 'free space' : isDisk ? 'disks' : 'peer links';
  const about = ({ id, name }: ReportingMember<Id>, text: string): DescribedProblem<Id> => ({
    member: id,
    topic,
    text: `${name} ${text}`,
  });
  if (kind === 'one_way_link') return about(observer, `has a one-way link: its messages do not reach ${subject.name}`);
  const texts = new Map([
    ['slow_disk', 'has a slow disk'],
    ['hung_disk', 'has a hung disk: a write has not finished'],
    ['full_disk', 'has an almost full disk'],
    ['low_memory', 'has almost no free memory'],
    ['unreachable', `is unreachable: ${observer.name} receives nothing from it`],
    ['slow_link', `has slow round trips to ${observer.name}`],
    ['cut_off', 'is cut off and sends clients to other members'],
  ]);
  // A later release may report other kinds.
  return about(subject, texts.get(kind) ?? `has the problem ${kind}`);
}

function longPause<Id>({ id, name, report }: ReportingMember<Id>): DescribedProblem<Id>[] {
  if (!report || report.longestPauseMs < longPauseMs) return [];
  const seconds = (Number(report.longestPauseMs) / 1_000).toFixed(1);
  return [{ member: id, topic: 'pauses', text: `${name} was paused for ${seconds} s in the last ten minutes` }];
}

/**
 * The load that one user or connection put on a member in a five-second interval. `queued` counts the requests that
 * wait for admission control, `delayMs` is the longest of those waits, and `refused` counts the requests and watchers
 * rejected at a limit.
 */
export interface ClientLoad extends Readonly<Record<(typeof measures)[number][0], bigint>> {
  readonly user: string;
  readonly address: string;
}

interface MemberClients {
  readonly name: string;
  readonly report: { readonly heaviestClients: readonly ClientLoad[] } | null | undefined;
}

export interface DescribedClient {
  readonly client: string;
  /** The name of the member that the client is connected to. */
  readonly member: string;
  readonly load: string;
  /** Whether the member rejects the client's requests or delays them significantly. */
  readonly isThrottled: boolean;
}

/** Field, unit, divisor, and the smallest value that is shown. */
const measures = [
  ['refused', 'refused', 1n, 1n],
  ['queued', 'queued', 1n, 1n],
  ['delayMs', 'ms delay', 1n, 100n],
  ['requestsPerSecond', 'requests/s', 1n, 2n],
  ['bytesPerSecond', 'kB/s', 1_000n, 1n],
  ['watchers', 'watchers', 1n, 2n],
  ['lockWaiters', 'lock waiters', 1n, 2n],
  ['streams', 'streams', 1n, 2n],
  ['connections', 'connections', 1n, 2n],
] as const;
const throttledDelayMs = 1_000n;

/**
 * Throttled clients first, then by their position in their member's list, then by request rate. Nearly idle clients are
 * omitted.
 */
export function describeClients(members: readonly MemberClients[]): DescribedClient[] {
  return members
    .flatMap(({ name, report }) =>
      (report?.heaviestClients ?? []).map((load, rank) => ({ member: name, rank, ...load })),
    )
    .sort(
      (a, b) =>
        Number(isThrottled(b)) - Number(isThrottled(a)) ||
        a.rank - b.rank ||
        Number(b.requestsPerSecond - a.requestsPerSecond),
    )
    .map((load) => ({
      client: load.user === '' ? load.address : `${load.user} (${load.address})`,
      member: load.member,
      load: formatLoad(load),
      isThrottled: isThrottled(load),
    }))
    .filter(({ load }) => load !== '');
}

function isThrottled({ refused, delayMs }: ClientLoad): boolean {
  return refused > 0n || delayMs >= throttledDelayMs;
}

function formatLoad(load: ClientLoad): string {
  return measures
    .filter(([field, , divisor, min]) => load[field] / divisor >= min)
    .map(([field, unit, divisor]) => `${(load[field] / divisor).toLocaleString('en')} ${unit}`)
    .join(', ');
}
