/** What this member knows of one lease, for people who ask why it ended or who keeps it (`Explain` in `proto/leasehold/v1/lease.proto`). */
import { bytesOf } from '../base/bytes.ts';
import type { Incident, NotedEnd } from '../node/notes.ts';
import type { LeaseId } from '../state/command.ts';
import { type Sparse, wireType } from '../wire/codec.ts';
import { bigintOf, type Int, int64Of } from '../wire/int64.ts';
import type { Answer } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext } from '../wire/transport.ts';
import { mustPass } from './callers.ts';
import { Headers } from './header.ts';
import type { LeaseCaller } from './lease-callers.ts';
import type { ClientState } from './lost-leases.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';

const keyBytesMax = 256;
const incidentsMax = 100;
/** A leader that does not answer soon is one more thing to tell. */
const leaderMsMax = 1_000;

interface ExplainResponse extends Answer {
  readonly remembersMs: Int;
  readonly life: { readonly grantedMs: Int; readonly leftMs: Int; readonly keyCount: Int; readonly key: Uint8Array };
  readonly end: {
    readonly cause: number;
    readonly agoMs: Int;
    readonly grantedMs: Int;
    readonly lateMs: Int;
    readonly revision: Int;
    readonly keyCount: Int;
    readonly key: Uint8Array;
    readonly revokedBy: string;
  };
  readonly renewals: {
    readonly lastAgoMs: Int;
    readonly address: string;
    readonly user: string;
    readonly client: number;
    readonly backAgoMs: Int;
    readonly onlyGranted: boolean;
  };
  readonly incidents: readonly {
    readonly kind: number;
    readonly agoMs: Int;
    readonly member: Int;
    readonly lastedMs: Int;
  }[];
}

/** Codecs of this call's messages. */
export const explainWire = {
  ExplainRequest: wireType<{ readonly id: Int }>('leasehold.v1.ExplainRequest'),
  ExplainResponse: wireType<ExplainResponse>('leasehold.v1.ExplainResponse'),
};

/** In the order of their numbers. */
const causes: readonly (NotedEnd['cause'] | undefined)[] = [undefined, 'expired', 'revoked', 'emptied'];
const clients: readonly ClientState[] = ['unknown', 'there', 'closed', 'stopped', 'cut', 'silent'];
const incidentKinds: readonly Incident['type'][] = ['leader', 'stalled', 'installed', 'frozen', 'thawed'];

export function explainService(member: Member): Served {
  const headers = new Headers(member);
  const { ExplainRequest, ExplainResponse } = explainWire;
  return {
    '/leasehold.v1.Lease/Explain': unary(ExplainRequest, ExplainResponse, async (request, ctx) => {
      const id = bigintOf(request.id);
      const life = await lifeOf(member, id, ctx);
      member.lostLeases.look();
      const lost = member.lostLeases.of(id);
      if (lost !== undefined) await member.lostLeases.settled(lost);
      const { notes } = member;
      const noted = life === undefined ? notes.endOf(id) : undefined;
      return {
        header: headers.now(),
        remembersMs: Math.floor(notes.nowMs),
        life,
        end: noted && endOf(member, noted, ctx),
        renewals: renewalsOf(member, id, noted, ctx),
        incidents: notes.incidents.slice(-incidentsMax).map((incident) => ({
          kind: incidentKinds.indexOf(incident.type),
          agoMs: Math.floor(notes.nowMs - incident.atMs),
          ...(incident.type === 'leader' ? { member: int64Of(incident.member) } : {}),
          ...('ms' in incident ? { lastedMs: Math.round(incident.ms) } : {}),
        })),
      };
    }),
  };
}

async function lifeOf(
  member: Member,
  id: LeaseId,
  { caller, signal, timeoutMs = leaderMsMax, peer }: CallContext,
): Promise<Sparse<ExplainResponse['life']> | undefined> {
  const told = await member.timeToLive(id, { caller, signal, timeoutMs: Math.min(timeoutMs, leaderMsMax) });
  await member.whole();
  const { lessor, permits } = member.state;
  const slot = lessor.slotOf(id);
  if (told.type === 'gone' || slot < 0) return undefined;
  if (permits.enabled) mustPass(await readTurns.work(permits.leaseDenial(caller, id, 'read'), peer));
  const [newest] = lessor.newestKeysOf(id, 1);
  return {
    ...(told.type === 'alive' ? { grantedMs: told.grantedMs, leftMs: Math.max(1, Math.floor(told.remainingMs)) } : {}),
    keyCount: lessor.keyCountAt(slot),
    ...(newest === undefined ? {} : { key: bytesOf(newest.key.slice(0, keyBytesMax)) }),
  };
}

function endOf(member: Member, end: NotedEnd, ctx: CallContext): Sparse<ExplainResponse['end']> {
  const { history, permits, compactRevision } = member.state;
  const { revision, keyCount, cause, grantedMs } = end;
  const isKnown = revision >= compactRevision && history.countOf(revision) > 0;
  const key = isKnown ? bytesOf(history.changeAt(revision, 0).key) : undefined;
  const mayRead =
    key !== undefined && permits.readDenial(ctx.caller, { key, rangeEnd: new Uint8Array() }) === undefined;
  const revoker = cause === 'revoked' ? member.leaseCallers.revokerOf(end.id) : undefined;
  return {
    cause: causes.indexOf(cause),
    agoMs: Math.floor(member.notes.nowMs - end.atMs),
    grantedMs,
    lateMs: Math.round(end.lateMs),
    revision,
    keyCount,
    ...(mayRead ? { key: key.subarray(0, keyBytesMax) } : {}),
    ...(revoker !== undefined && isRoot(member, ctx) ? { revokedBy: nameOf(revoker) } : {}),
  };
}

function renewalsOf(
  member: Member,
  id: LeaseId,
  end: NotedEnd | undefined,
  ctx: CallContext,
): Sparse<ExplainResponse['renewals']> | undefined {
  const nowMs = member.clock.nowMs();
  const ago = (ms: number): number => Math.max(1, Math.floor(nowMs - ms));
  const endedMs = end === undefined ? Number.POSITIVE_INFINITY : nowMs - (member.notes.nowMs - end.atMs);
  const asked = member.leaseCallers.lastRenewalOf(id);
  const lost = end === undefined ? undefined : member.lostLeases.of(id);
  const renewal = lost?.renewal ?? (asked !== undefined && asked.atMs <= endedMs ? asked : undefined);
  // It was heard again if it answered a ping, or asked for the lease.
  const backMs = Math.min(...[lost?.sign.backMs ?? 0, asked?.atMs ?? 0].filter((ms) => ms > Math.max(0, endedMs)));
  if (renewal === undefined && !Number.isFinite(backMs)) return undefined;
  const { address = '', user = '' } = isRoot(member, ctx) ? (renewal?.caller ?? {}) : {};
  return {
    ...(renewal === undefined
      ? {}
      : { lastAgoMs: ago(renewal.atMs), onlyGranted: renewal.caller.grants, address, user }),
    client: clients.indexOf(lost?.sign.state ?? 'unknown'),
    ...(Number.isFinite(backMs) ? { backAgoMs: ago(backMs) } : {}),
  };
}

/** Addresses and names of others are for root alone. */
function isRoot(member: Member, { caller }: CallContext): boolean {
  return member.state.permits.rootDenial(caller) === undefined;
}

function nameOf({ address, user }: LeaseCaller): string {
  return user === '' ? address : `${address}, user ${user}`;
}
