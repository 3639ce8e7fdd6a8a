/**
 * What all members together know of a lease: each tells what it saw itself. Times are milliseconds before now, as their clocks differ. A
 * member that was started again has forgotten, and one that does not answer may know more.
 */
import { aged, type Explained } from './explained.ts';

/** A member, and its answer or why there is none. */
export interface Witness {
  readonly id?: bigint;
  readonly name: string;
  readonly told?: Explained;
  /** When its answer came, by `Date.now`. */
  readonly toldAtMs?: number;
  readonly silence?: string;
}

/** In the order of their numbers in `lease.proto`. */
const clientStates = ['unknown', 'there', 'closed', 'stopped', 'cut', 'silent'] as const;
export type ClientState = (typeof clientStates)[number];

/** Numbers of incidents in `lease.proto`. */
const kinds = { leader: 0, stalled: 1, frozen: 3, thawed: 4 } as const;

/** A member that answers. */
type Teller = Witness & { readonly told: Explained };

/** The last renewal that a member was asked for. */
export interface Renewal {
  readonly through: string;
  readonly agoMs: number;
  readonly address: string;
  readonly user: string;
  readonly client: ClientState;
  /** It was the grant: no member had a renewal. */
  readonly isGrant: boolean;
}

export interface Gap {
  readonly fromAgoMs: number;
  readonly toAgoMs: number;
}

/** A time at which another member began to lead, or nobody led. */
export interface Lead {
  /** Undefined: nobody that the teller knew of. */
  readonly leader: string | undefined;
  readonly agoMs: number;
}

export interface Ended {
  readonly cause: 'unknown' | 'expired' | 'revoked' | 'emptied';
  readonly agoMs: number;
  /** It ended before all members that remember it were started: longer ago than `agoMs`. */
  readonly isOlder: boolean;
  readonly grantedMs: number;
  readonly lateMs: number;
  readonly revision: bigint;
  readonly keyCount: number;
  readonly key: Uint8Array;
  readonly revokedBy: string;
}

export interface Account {
  readonly life:
    | { readonly grantedMs: number; readonly leftMs: number; readonly keyCount: number; readonly key: Uint8Array }
    | undefined;
  readonly end: Ended | undefined;
  readonly renewal: Renewal | undefined;
  /** When the client was heard again after the end; 0: not yet. */
  readonly backAgoMs: number;
  /** Who led, the oldest first. */
  readonly leads: readonly Lead[];
  /** The longest time before the end in which nobody led. */
  readonly leaderless: Gap | undefined;
  /** The same as the member saw it through which the last renewal came. */
  readonly apart: Gap | undefined;
  /** Freezes that put its end off, the oldest first. One that is still on reaches to 0. */
  readonly freezes: readonly Gap[];
  /** Members that may know more: they do not answer, or were started after the last renewal that could have come through them. */
  readonly missing: readonly { readonly name: string; readonly why: string }[];
  /** The longest memory. */
  readonly remembersMs: number;
}

/** A lease may go on for so many times its TTL after its last renewal, when leaders change, and for so long beyond that. */
const livesOnMax = 2.5;
const changeMs = 1_000;
/** A member that stood still for so long may have missed that there was no leader. */
const stallMsMin = 1_000n;

/** Its times count back from `nowMs`. */
export function accountOf(witnesses: readonly Witness[], nowMs = 0): Account {
  const told = witnesses.flatMap(({ told, toldAtMs = nowMs, ...who }) =>
    told === undefined ? [] : [{ ...who, told: aged(told, nowMs - toldAtMs) }],
  );
  const lives = told.flatMap(({ told: { life } }) => life ?? []);
  const living = lives.find(({ leftMs }) => leftMs > 0n);
  const end = living === undefined ? endOf(told.map(({ told }) => told)) : undefined;
  // Without a leader nobody knows for how long it lives.
  const life = living ?? (end === undefined ? lives[0] : undefined);
  const nameOf = (id: bigint): string => witnesses.find((each) => each.id === id)?.name ?? id.toString(16);
  const { agoMs: toAgoMs = 0, grantedMs = 0 } = end ?? {};
  const freezes = freezesOf(told);
  const earliestAgoMs = before(toAgoMs, livesOnMax * grantedMs + changeMs, freezes);
  const renewal = renewalOf(told, end === undefined ? Number.POSITIVE_INFINITY : earliestAgoMs);
  const lastTtlAgoMs = before(toAgoMs, end?.grantedMs ?? Number(life?.grantedMs ?? 0n), freezes);
  // What happened in a long freeze well before the last renewal did the lease no harm.
  const fromAgoMs = Math.min(earliestAgoMs, (renewal?.agoMs ?? earliestAgoMs) + livesOnMax * grantedMs + changeMs);
  const views = (end === undefined ? [] : told).map((each) => {
    const leads = leadsOf(each, nameOf, fromAgoMs, toAgoMs);
    return {
      name: each.name,
      leads,
      gap: longest(gapsOf(leads, toAgoMs)),
      isBlind: isBlind(each.told, { fromAgoMs, toAgoMs }, lastTtlAgoMs),
    };
  });
  // A member that was cut off from the others saw no leader though there was one.
  const lengthOf = ({ gap }: (typeof views)[number]): number => (gap === undefined ? 0 : gap.fromAgoMs - gap.toAgoMs);
  const [best] = [...views].sort(
    (a, b) => Number(a.isBlind) - Number(b.isBlind) || lengthOf(a) - lengthOf(b) || b.leads.length - a.leads.length,
  );
  const silent = witnesses.flatMap(({ name, silence }) => (silence === undefined ? [] : [{ name, why: silence }]));
  const leads = best?.leads ?? [];
  // Who led and was started later has forgotten that, even if the lease went on for a while.
  const neededMs = (name: string): number =>
    Math.max(lastTtlAgoMs, ...leads.flatMap(({ agoMs }, at) => (leads[at - 1]?.leader === name ? [agoMs] : [])));
  const forgetful = told.flatMap(({ name, told: { remembersMs } }) =>
    end !== undefined && Number(remembersMs) < neededMs(name) ? [{ name, why: 'was started again since' }] : [],
  );
  return {
    life: life && {
      grantedMs: Number(life.grantedMs),
      leftMs: Number(life.leftMs),
      keyCount: Number(life.keyCount),
      key: life.key,
    },
    end,
    renewal,
    backAgoMs: Math.max(0, ...told.map(({ told: { renewals } }) => Number(renewals?.backAgoMs ?? 0n))),
    leads,
    leaderless: best?.gap,
    apart: views.find(({ name }) => name === renewal?.through)?.gap,
    freezes:
      (life ?? end) === undefined
        ? []
        : freezes.filter((each) => each.fromAgoMs > toAgoMs && each.toAgoMs <= (renewal?.agoMs ?? lastTtlAgoMs)),
    missing: [...silent, ...forgetful],
    remembersMs: Math.max(0, ...told.map(({ told: { remembersMs } }) => Number(remembersMs))),
  };
}

/** Members apply the same end, a slow one later. What only one of them knows is taken from him. */
function endOf(told: readonly Explained[]): Ended | undefined {
  const ends = told.flatMap(({ end, remembersMs }) => (end ? [{ ...end, isOlder: end.agoMs >= remembersMs }] : []));
  const [first] = ends.sort((a, b) => Number(a.isOlder) - Number(b.isOlder) || Number(b.agoMs - a.agoMs));
  if (first === undefined) return undefined;
  return {
    cause: (['unknown', 'expired', 'revoked', 'emptied'] as const)[first.cause] ?? 'unknown',
    agoMs: Number(first.agoMs),
    isOlder: first.isOlder,
    grantedMs: Number(first.grantedMs),
    lateMs: Math.max(...ends.map(({ lateMs }) => Number(lateMs))),
    revision: first.revision,
    keyCount: Number(first.keyCount),
    key: ends.find(({ key }) => key.length > 0)?.key ?? new Uint8Array(),
    revokedBy: ends.find(({ revokedBy }) => revokedBy !== '')?.revokedBy ?? '',
  };
}

/** As the member with the longest memory saw them: one that starts goes through old freezes again. */
function freezesOf(told: readonly Teller[]): readonly Gap[] {
  const [eldest] = [...told].sort((a, b) => Number(b.told.remembersMs - a.told.remembersMs));
  const changes = eldest?.told.incidents.filter(({ kind }) => kind === kinds.frozen || kind === kinds.thawed) ?? [];
  return changes.flatMap(({ kind, agoMs, lastedMs }, at) => {
    if (kind === kinds.thawed) return [{ fromAgoMs: Number(agoMs + lastedMs), toAgoMs: Math.max(1, Number(agoMs)) }];
    return at === changes.length - 1 ? [{ fromAgoMs: Number(agoMs), toAgoMs: 0 }] : [];
  });
}

/** The moment that is `leaseMs` before `agoMs` on the leases' clock, which stands still in a freeze. */
export function before(agoMs: number, leaseMs: number, freezes: readonly Gap[]): number {
  return freezes.reduceRight(
    (ms, { fromAgoMs, toAgoMs }) => (toAgoMs <= ms ? ms + Math.max(0, fromAgoMs - Math.max(toAgoMs, agoMs)) : ms),
    agoMs + leaseMs,
  );
}

/** One from before `earliestAgoMs` is of another life. */
function renewalOf(told: readonly Teller[], earliestAgoMs: number): Renewal | undefined {
  const renewals = told.flatMap(({ name, told: { renewals: each } }): readonly Renewal[] => {
    if (!each || each.lastAgoMs === 0n) return [];
    const { address, user, onlyGranted: isGrant } = each;
    const client = clientStates[each.client] ?? 'unknown';
    return [{ through: name, agoMs: Number(each.lastAgoMs), address, user, client, isGrant }];
  });
  // A client that moved on has left an older one behind.
  const [last] = renewals.sort((a, b) => a.agoMs - b.agoMs);
  return (last?.agoMs ?? 0) <= earliestAgoMs ? last : undefined;
}

/** Times without a leader, as one member saw them between these two moments. */
function gapsOf(leads: readonly Lead[], toAgoMs: number): readonly Gap[] {
  return leads.flatMap(({ leader, agoMs }, at) =>
    leader === undefined ? [{ fromAgoMs: agoMs, toAgoMs: leads[at + 1]?.agoMs ?? toAgoMs }] : [],
  );
}

export function longest(gaps: readonly Gap[]): Gap | undefined {
  return [...gaps].sort((a, b) => b.fromAgoMs - b.toAgoMs - (a.fromAgoMs - a.toAgoMs))[0];
}

/** It was started after the lease's last TTL, or a change of leaders before that, had begun, or stood still meanwhile. */
function isBlind({ remembersMs, incidents }: Explained, { fromAgoMs, toAgoMs }: Gap, lastTtlAgoMs: number): boolean {
  const stood = incidents.some(({ kind, agoMs, lastedMs }) => {
    const wokeAgoMs = Number(agoMs);
    return kind === kinds.stalled && lastedMs >= stallMsMin && wokeAgoMs <= fromAgoMs && wokeAgoMs >= toAgoMs;
  });
  return stood || Number(remembersMs) < lastTtlAgoMs + changeMs;
}

/** Who led between these two moments, as one member saw it, and who led when they began. */
function leadsOf(
  { told }: Teller,
  nameOf: (id: bigint) => string,
  fromAgoMs: number,
  toAgoMs: number,
): readonly Lead[] {
  const leads = told.incidents
    .filter(({ kind }) => kind === kinds.leader)
    .map(({ member, agoMs }) => ({ leader: member === 0n ? undefined : nameOf(member), agoMs: Number(agoMs) }));
  const before = leads.findLast(({ agoMs }) => agoMs > fromAgoMs);
  const since = leads.filter(({ agoMs }) => agoMs <= fromAgoMs && agoMs >= toAgoMs);
  return before === undefined ? since : [before, ...since];
}
