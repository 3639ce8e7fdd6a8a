/**
 * leasehold.v1.Cluster/Look: returns a status report from every member. The serving member collects the reports from
 * its peers and caches them for about a second, so that the cost does not grow with the number of clients.
 * proto/leasehold/v1/cluster.proto documents the fields.
 *
 * Members also use these reports to tell each other things that are not in the log. `collectReports` removes those
 * fields, and `lookService` removes the ones that only root may see.
 */
import { emptyBytes, toBytes } from '../../../base/bytes.ts';
import { lessorClockStepMsMax } from '../../../base/limits.ts';
import { release } from '../../../base/release.ts';
import type { MemberId } from '../../../core/raft/entry.ts';
import { parseTeamUser } from '../../../proto/team.ts';
import type { RecentLine } from '../../log/recent-lines.ts';
import type { Metrics } from '../../metrics/metrics.ts';
import { statusErrors } from '../maintenance/service.ts';
import type { Member } from '../member.ts';
import { type Api, unary } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import type { Sparse } from '../wire/codec.ts';
import { toInt64 } from '../wire/int64.ts';
import { type Message, wire } from '../wire/messages.ts';

const cacheTtlMs = 900;
/** The response lists up to this many key ranges that the caller may read. */
const readableMax = 1_000;
/** Maximum number of leases that Lease/Soonest returns. */
export const soonestMax = 100;
/**
 * With up to this many leases, a follower serves Lease/Soonest by querying the TTL of each. With more, the leader's
 * report lists those that expire first.
 */
export const candidatesMax = 1_000;
/** Maximum length of a log line's message, and of its fields. */
const logTextLengthMax = 500;
/** A report includes the longest pause of the member's process within this time. */
const pauseWindowMs = 10 * 60_000;

type MemberReport = Message<'MemberReport'>;
type MemberLook = Message<'MemberLook'>;

export function lookService({ member, headers, metrics }: Api): ServiceMethods {
  let cached: Promise<readonly Sparse<MemberLook>[]> | undefined;
  let cachedAtMs = Number.NEGATIVE_INFINITY;
  return {
    '/leasehold.v1.Cluster/Look': unary('Look', async ({ history, teamSizes: withSizes }, ctx) => {
      const nowMs = member.clock.nowMs();
      if (cached === undefined || nowMs - cachedAtMs >= cacheTtlMs) {
        cachedAtMs = nowMs;
        cached = collectReports(member, metrics);
      }
      const members = await cached;
      const { authorizer } = member.state;
      const isRoot = authorizer.checkRoot(ctx.caller) === undefined;
      const hidden = {
        // These fields name other clients' addresses and users, so only root gets them.
        ...(isRoot ? {} : { lines: [], heaviestClients: [], fileUses: [], certificateNames: [] }),
        ...(history ? {} : { history: [] }),
      };
      const redacted = members.map((each) => (each.report ? { ...each, report: { ...each.report, ...hidden } } : each));
      const readable = (authorizer.readableRanges(ctx.caller) ?? []).slice(0, readableMax).map(({ from, to }) => ({
        key: toBytes(from),
        rangeEnd: toBytes(to ?? '\0'),
      }));
      const user = authorizer.enabled ? ctx.caller?.user : '';
      const ownTeam = parseTeamUser(user)?.team;
      const teamSizes = withSizes ? member.teamSizes.filter(({ team }) => isRoot || team === ownTeam) : [];
      return { header: headers.now(), members: redacted, user, readable, teamSizes, ...describeRecovery(member) };
    }),
  };
}

function describeRecovery({ state, recoveryWait }: Member): Sparse<Message<'LookResponse'>> {
  if (state.scalars.get('recoveryRevision') === 0) return {};
  const { locksMs: locksLeftMs, leasedKeysMs: leasedKeysLeftMs } = recoveryWait;
  return { recovery: { locksLeftMs, leasedKeysLeftMs, timeMs: state.scalars.get('recoveryTimeMs') } };
}

/**
 * Encodes this member's report for a peer. It has fields that clients do not get: `soonest`, the ids of the leases that
 * expire next; `revisionAges`, from which `HoldTimer` tells how long a lock has been held; and `tokens`, which says
 * when auth tokens were last used or signed out (auth/token-activity.ts).
 */
export async function encodeLocalReport(
  member: Member,
  metrics: Metrics,
  tokens: Partial<Pick<MemberReport, 'tokenActivity' | 'signedOut'>> = {},
  extraErrors: readonly string[] = [],
): Promise<Uint8Array> {
  const hasManyLeases = member.status().isLeader && member.state.lessor.count > candidatesMax;
  const soonest = hasManyLeases
    ? await member.scheduler.runSteps('bulk', member.findNextToExpire(soonestMax), 'members')
    : [];
  const report = buildReport(member, metrics);
  const errors = [...(report.errors ?? []), ...extraErrors];
  const revisionAges = member.holdTimer.ages();
  return wire.MemberReport.encode({ ...report, errors, soonest: soonest.map(toInt64), ...tokens, revisionAges });
}

function collectReports(member: Member, metrics: Metrics): Promise<readonly Sparse<MemberLook>[]> {
  const { memberId } = member.header();
  return Promise.all(
    member.members().map(async ({ id, name, clientUrls, isLearner }) => {
      const report = id === memberId ? buildReport(member, metrics) : await fetchPeerReport(member, id);
      // Lease ids and token ids are for members only.
      const hidden = { soonest: [], tokenActivity: emptyBytes, signedOut: emptyBytes, revisionAges: [] };
      const redacted = report === undefined ? {} : { report: { ...report, ...hidden } };
      return { id: toInt64(id), name, clientUrls, isLearner, ...redacted };
    }),
  );
}

/** Fetches a peer's report. Returns undefined if the peer does not respond or the report is malformed. */
export async function fetchPeerReport(
  member: Pick<Member, 'fetchReport'>,
  id: MemberId,
): Promise<MemberReport | undefined> {
  const bytes = await member.fetchReport(id);
  try {
    return bytes === undefined ? undefined : wire.MemberReport.decode(bytes);
  } catch {
    return undefined;
  }
}

function buildReport(member: Member, metrics: Metrics): Sparse<MemberReport> {
  const status = member.status();
  return {
    release,
    leader: toInt64(status.leader),
    term: status.term,
    commitIndex: status.commitIndex,
    appliedIndex: status.appliedIndex,
    sizeBytes: status.sizeBytes,
    liveBytes: status.liveBytes,
    quotaBytes: status.quotaBytes,
    errors: statusErrors(status, member),
    ...metrics.leaseTotals(),
    heaviestClients: metrics.clients.heaviest,
    fileUses: member.fileUses.list(member.clock.nowMs()),
    certificateNames: metrics.access.certificateNames,
    problems: member.problems().map(({ member: id, kind }) => ({ member: toInt64(id), kind })),
    longestPauseMs: longestPauseMs(member),
    // The lease counters as recorded every five seconds.
    history: metrics.pastTotals,
    // The remaining time of a freeze.
    frozenLeftMs: Math.ceil(member.frozenLeftMs),
    roundTrips: [...metrics.peers.lastRoundTrips].map(([id, ms]) => ({
      member: toInt64(id),
      microseconds: Math.round(ms * 1000),
    })),
    lines: member.recentLines().map(logLineMessage),
  };
}

function longestPauseMs({ leaseHistory }: Member): number {
  const recent = leaseHistory.incidents.filter(({ atMs }) => leaseHistory.hostMs - atMs <= pauseWindowMs);
  // When the process pauses, only `lessorClockStepMsMax` of the pause counts against leases. The incident records the
  // remainder.
  const pauses = recent.map((incident) => (incident.type === 'stalled' ? incident.ms + lessorClockStepMsMax : 0));
  return Math.round(Math.max(0, ...pauses));
}

function logLineMessage({ atMs, level, text, fields }: RecentLine): Sparse<Message<'LogLine'>> {
  const encode = (lengthMax: number): string =>
    JSON.stringify(fields, (_name, value: unknown) => {
      if (typeof value === 'bigint') return String(BigInt.asUintN(64, value));
      const plain = value instanceof Error ? value.message : value;
      return typeof plain === 'string' && plain.length > lengthMax ? `${plain.slice(0, lengthMax)}…` : plain;
    });
  // If the fields are too long together, each string is cut to a fifth of the limit, so that one long name does not
  // displace the fields that say who did what.
  const whole = encode(logTextLengthMax);
  const json = whole.length > logTextLengthMax ? encode(logTextLengthMax / 5) : whole;
  return {
    timeMs: atMs,
    level,
    text: text.slice(0, logTextLengthMax),
    fields: json.length > logTextLengthMax ? '{}' : json,
  };
}
