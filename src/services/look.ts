/**
 * The members side by side, for people who look (`proto/leasehold/v1/cluster.proto`). Each tells of itself; the one that is asked asks the
 * others, at most once a second however many people look.
 */
import { emptyBytes } from '../base/bytes.ts';
import { lessorClockStepMsMax } from '../base/limits.ts';
import type { ClientLoad } from '../ops/client-metrics.ts';
import type { Metrics } from '../ops/metrics.ts';
import type { RecentLine } from '../ops/recent-lines.ts';
import { leaseholdVersion } from '../ops/version.ts';
import type { MemberId } from '../store/entry.ts';
import { type Sparse, wireType } from '../wire/codec.ts';
import { type Int, int64Of } from '../wire/int64.ts';
import type { Answer } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import { Headers } from './header.ts';
import { statusErrors } from './maintenance.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';

const askEveryMs = 900;
/** Leases in a list for people. */
export const soonestMax = 100;
/** Up to so many, a follower can ask the leader about each lease. */
export const candidatesMax = 1_000;
/** Longer texts of a line are cut. */
const textMax = 500;
const pauseWindowMs = 10 * 60_000;

interface Totals {
  readonly upMs: Int;
  readonly renewals: Int;
  readonly expiries: Int;
  readonly expiryLagMs: Int;
}
interface MemberReport extends Totals {
  readonly release: string;
  readonly leader: Int;
  readonly term: Int;
  readonly commitIndex: Int;
  readonly appliedIndex: Int;
  readonly sizeBytes: Int;
  readonly errors: readonly string[];
  readonly roundTrips: readonly { readonly member: Int; readonly microseconds: Int }[];
  readonly lines: readonly {
    readonly timeMs: Int;
    readonly level: string;
    readonly text: string;
    readonly fields: string;
  }[];
  readonly soonest: readonly Int[];
  readonly history: readonly Totals[];
  readonly frozenLeftMs: Int;
  readonly tokenActivity: Uint8Array;
  readonly problems: readonly { readonly member: Int; readonly kind: string }[];
  readonly longestPauseMs: Int;
  readonly heaviestClients: readonly {
    readonly [Field in keyof ClientLoad]: ClientLoad[Field] extends number ? Int : string;
  }[];
}
interface MemberLook {
  readonly id: Int;
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
  readonly report: MemberReport | null;
}

/** Codecs of this service's messages. */
export const lookWire = {
  LookRequest: wireType<{ readonly history: boolean }>('leasehold.v1.LookRequest'),
  LookResponse: wireType<Answer & { readonly members: readonly MemberLook[] }>('leasehold.v1.LookResponse'),
  MemberReport: wireType<MemberReport>('leasehold.v1.MemberReport'),
};

export function lookService(member: Member, metrics: Metrics): Served {
  const headers = new Headers(member);
  let asked: Promise<readonly Sparse<MemberLook>[]> | undefined;
  let askedMs = Number.NEGATIVE_INFINITY;
  return {
    '/leasehold.v1.Cluster/Look': unary(lookWire.LookRequest, lookWire.LookResponse, async ({ history }, ctx) => {
      const nowMs = member.clock.nowMs();
      if (asked === undefined || nowMs - askedMs >= askEveryMs) {
        askedMs = nowMs;
        asked = looks(member, metrics);
      }
      const members = await asked;
      // Log lines and the heaviest clients name addresses and users.
      const isRoot = member.state.permits.rootDenial(ctx.caller) === undefined;
      const hidden = { ...(isRoot ? {} : { lines: [], heaviestClients: [] }), ...(history ? {} : { history: [] }) };
      const shown = members.map((each) => (each.report ? { ...each, report: { ...each.report, ...hidden } } : each));
      return { header: headers.now(), members: shown };
    }),
  };
}

/** What this member tells the others of itself. */
export async function ownReport(
  member: Member,
  metrics: Metrics,
  tokenActivity: Uint8Array = emptyBytes,
  moreErrors: readonly string[] = [],
): Promise<Uint8Array> {
  const hasMany = member.status().isLeader && member.state.lessor.count > candidatesMax;
  const soonest = hasMany ? await readTurns.work(member.readingSoonest(soonestMax), 'members') : [];
  const report = reportOf(member, metrics);
  const errors = [...(report.errors ?? []), ...moreErrors];
  return lookWire.MemberReport.encode({ ...report, errors, soonest: soonest.map(int64Of), tokenActivity });
}

function looks(member: Member, metrics: Metrics): Promise<readonly Sparse<MemberLook>[]> {
  const { memberId } = member.header();
  return Promise.all(
    member.members().map(async ({ id, name, clientUrls, isLearner }) => {
      const report = id === memberId ? reportOf(member, metrics) : await otherReport(member, id);
      // Lease ids and token ids are for members only.
      const shown = report === undefined ? {} : { report: { ...report, soonest: [], tokenActivity: emptyBytes } };
      return { id: int64Of(id), name, clientUrls, isLearner, ...shown };
    }),
  );
}

/** What another member tells; undefined without an answer, or if it cannot be read. */
export async function otherReport(member: Member, id: MemberId): Promise<MemberReport | undefined> {
  const bytes = await member.reportOf(id);
  try {
    return bytes === undefined ? undefined : lookWire.MemberReport.decode(bytes);
  } catch {
    return undefined;
  }
}

function reportOf(member: Member, metrics: Metrics): Sparse<MemberReport> {
  const status = member.status();
  return {
    release: leaseholdVersion,
    leader: int64Of(status.leader),
    term: status.term,
    commitIndex: status.commitIndex,
    appliedIndex: status.appliedIndex,
    sizeBytes: status.sizeBytes,
    errors: statusErrors(status, member),
    ...metrics.leaseTotals(),
    heaviestClients: metrics.clients.heaviest,
    problems: member.problems().map(({ member: id, kind }) => ({ member: int64Of(id), kind })),
    longestPauseMs: longestPauseMs(member),
    history: metrics.pastTotals,
    frozenLeftMs: Math.ceil(member.frozenLeftMs),
    roundTrips: [...metrics.peers.lastRoundTrips].map(([id, ms]) => ({
      member: int64Of(id),
      microseconds: Math.round(ms * 1000),
    })),
    lines: member.recentLines().map(lineOf),
  };
}

function longestPauseMs({ notes }: Member): number {
  const recent = notes.incidents.filter(({ atMs }) => notes.nowMs - atMs <= pauseWindowMs);
  // A stall records only the time beyond the lease clock's largest step.
  const pauses = recent.map((incident) => (incident.type === 'stalled' ? incident.ms + lessorClockStepMsMax : 0));
  return Math.round(Math.max(0, ...pauses));
}

function lineOf({ atMs, level, text, fields }: RecentLine): Sparse<MemberReport['lines'][number]> {
  const json = JSON.stringify(fields, (_name, value: unknown) => {
    if (typeof value === 'bigint') return String(BigInt.asUintN(64, value));
    return value instanceof Error ? value.message : value;
  });
  return { timeMs: atMs, level, text: text.slice(0, textMax), fields: json.length > textMax ? '{}' : json };
}
