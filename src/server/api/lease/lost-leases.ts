/**
 * Diagnoses leases that expired although a client had been renewing them through this member, for the log and for
 * Lease/Explain. `LostLeases` follows the revocations in `LeaseHistory`, which are numbered in sequence. For each
 * expiry, `Pinger` pings the connection that last renewed the lease. It does so at once, because the client may return.
 *
 * Neither a paused process nor a partitioned one responds, but the host of a paused process still acknowledges TCP
 * segments. So if no response comes, the kernel's TCP state tells the two apart.
 */
import { type LeaseHistory, type RevocationRecord, revocationsMax } from '../../../core/node/lease-history.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import type { ConnectionLiveness } from '../../../transport/rpc/service.ts';
import type { HostClock } from '../host-clock.ts';
import type { LastRenewal, LeaseCaller, LeaseCallers } from './callers.ts';

/**
 * The result of a ping.
 * - `responsive`: the client responded promptly.
 * - `closed`: its connection was closed.
 * - `paused`: its host acknowledged the ping, but the process did not respond.
 * - `unreachable`: the ping was not acknowledged.
 * - `silent`: either `paused` or `unreachable`.
 */
type PingState = 'unknown' | 'responsive' | 'closed' | 'paused' | 'unreachable' | 'silent';
/** `refused` means that the client has lost its access; see `clientStateOf`. */
export type ClientState = PingState | 'refused' | 'closedOrRefused';

/**
 * A ping of one connection, shared by all of its leases that expired at about the same time. It has two stages:
 *
 * 1. It is *pending* while `state` is `unknown`, for at most `pendingMsMax`, and reports wait for it. A response or a
 *    closed connection sets the state. After `pingTimeoutMs` without either, the TCP check sets it.
 * 2. A client that was silent may return much later. So the ping stays *outstanding*, which means that `poll` updates
 *    it, until the client sends data or its connection closes.
 */
export interface ClientPing {
  readonly liveness: ConnectionLiveness | undefined;
  readonly startedMs: number;
  /** When the client had last sent data before the ping. Lease/Explain reports it. */
  readonly heardMs: number | undefined;
  /** Whether the client's user no longer existed. */
  readonly isUserRemoved: boolean;
  state: PingState;
  /** When an unresponsive client sent data again; 0 until then. */
  returnedMs: number;
  /** Whether the kernel's TCP state has been requested. */
  tcpCheckStarted: boolean;
}

export interface LostLease {
  readonly revocation: RevocationRecord;
  readonly revokedMs: number;
  readonly renewal: LastRenewal;
  readonly ping: ClientPing;
}

const pingTimeoutMs = 1_000;
/** Also allows for reading the kernel's TCP state, which is sampled once a second. */
const pendingMsMax = 3 * pingTimeoutMs;
const pingPollMs = 50;
const revocationsPerPoll = 10_000;
/** Beyond this many outstanding pings, the oldest are no longer updated, and keep the state that they have. */
const pingsMax = 10_000;

/** Whether the client's host has acknowledged all data sent on a connection; undefined if that is unknown. */
type TcpCheck = (ports: NonNullable<ConnectionLiveness['ports']>) => Promise<boolean | undefined>;

export class LostLeases {
  readonly #leaseHistory: LeaseHistory;
  readonly #callers: LeaseCallers;
  readonly #clock: HostClock;
  readonly #pinger: Pinger;
  /**
   * Two rings, indexed by the sequence number of a revocation modulo `revocationsMax`. Both have an entry if the lease
   * expired and had a client here, and neither has otherwise. A lease's grant counts as its `LastRenewal` until it is
   * really renewed.
   */
  readonly #renewals: (LastRenewal | undefined)[] = [];
  readonly #pings: (ClientPing | undefined)[] = [];
  /** Sequence numbers of the next revocation for `poll` and for `takeDiagnosed`. */
  #nextUnexamined = 0;
  #nextUnreported = 0;

  constructor(
    leaseHistory: LeaseHistory,
    callers: LeaseCallers,
    clock: HostClock,
    isAcknowledged: TcpCheck,
    isRemoved: (user: string) => boolean,
  ) {
    this.#leaseHistory = leaseHistory;
    this.#callers = callers;
    this.#clock = clock;
    this.#pinger = new Pinger(isAcknowledged, isRemoved);
  }

  /** Starts pings for newly expired leases and updates the outstanding ones. Call it several times a second. */
  poll(): void {
    const nowMs = this.#clock.nowMs();
    const { count } = this.#leaseHistory;
    const last = Math.min(count, this.#nextUnexamined + revocationsPerPoll);
    for (; this.#nextUnexamined < last; this.#nextUnexamined++) this.#examine(this.#nextUnexamined, nowMs);
    this.#pinger.poll(nowMs);
  }

  get(id: LeaseId): LostLease | undefined {
    return this.#getBySequence(this.#leaseHistory.findSequence(id));
  }

  /**
   * Returns up to `countMax` expired leases that had been renewed at least once and whose pings are no longer
   * pending, and the number omitted. Each lease is reported once.
   */
  takeDiagnosed(countMax: number): { readonly leases: readonly LostLease[]; readonly omitted: number } {
    const nowMs = this.#clock.nowMs();
    const leases: LostLease[] = [];
    let omitted = 0;
    // Revocations whose entries the rings have overwritten are skipped, and not counted as omitted.
    this.#nextUnreported = Math.max(this.#nextUnreported, this.#nextUnexamined - revocationsMax);
    for (; this.#nextUnreported < this.#nextUnexamined; this.#nextUnreported++) {
      const position = this.#nextUnreported % revocationsMax;
      const wasRenewedHere = this.#renewals[position]?.caller.isGrant === false;
      if (!wasRenewedHere) continue;
      if (isPending(this.#pings[position] as ClientPing, nowMs)) break;
      const lost = leases.length < countMax ? this.#getBySequence(this.#nextUnreported) : undefined;
      if (lost === undefined) omitted++;
      else leases.push(lost);
    }
    return { leases, omitted };
  }

  /** Resolves when the ping is no longer pending. */
  async waitForPing({ ping }: LostLease): Promise<void> {
    while (isPending(ping, this.#clock.nowMs())) {
      await new Promise<void>((resolve) => this.#clock.after(pingPollMs, resolve));
      this.poll();
    }
  }

  #examine(sequence: number, nowMs: number): void {
    const id = this.#leaseHistory.expiredIdAt(sequence);
    const renewal = id === undefined ? undefined : this.#callers.getLastRenewal(id);
    this.#renewals[sequence % revocationsMax] = renewal;
    this.#pings[sequence % revocationsMax] = renewal && this.#pinger.start(renewal.caller, nowMs);
  }

  #getBySequence(sequence: number): LostLease | undefined {
    if (sequence < 0 || sequence >= this.#nextUnexamined) return undefined;
    const revocation = this.#leaseHistory.revocationAt(sequence);
    const renewal = this.#renewals[sequence % revocationsMax];
    const ping = this.#pings[sequence % revocationsMax];
    if (revocation === undefined || renewal === undefined || ping === undefined) return undefined;
    const revokedMs = revocationTimeMs(this.#leaseHistory, revocation, this.#clock.nowMs());
    return { revocation, revokedMs, renewal, ping };
  }
}

function isPending({ liveness, state, startedMs }: ClientPing, nowMs: number): boolean {
  return liveness !== undefined && state === 'unknown' && nowMs - startedMs < pendingMsMax;
}

/** Starts pings, and takes each `ClientPing` through its two stages. */
class Pinger {
  readonly #isAcknowledged: TcpCheck;
  readonly #isRemoved: (user: string) => boolean;
  /** Oldest first. */
  #outstanding: ClientPing[] = [];
  /** The latest ping of each connection. */
  readonly #latestPings = new WeakMap<ConnectionLiveness, ClientPing>();

  constructor(isAcknowledged: TcpCheck, isRemoved: (user: string) => boolean) {
    this.#isAcknowledged = isAcknowledged;
    this.#isRemoved = isRemoved;
  }

  poll(nowMs: number): void {
    const pings = this.#outstanding.slice(-pingsMax);
    this.#outstanding = [];
    for (const ping of pings) if (this.#updatePing(ping, nowMs) === 'outstanding') this.#outstanding.push(ping);
  }

  /**
   * Reuses the connection's latest ping if there is a recent one. A ping also records whether the user was removed, and
   * that can differ between the leases of a connection, so it is reused only if that is the same.
   */
  start({ liveness, user }: LeaseCaller, nowMs: number): ClientPing {
    const latest = liveness && this.#latestPings.get(liveness);
    const isUserRemoved = this.#isRemoved(user);
    const isRecent = latest !== undefined && nowMs - latest.startedMs < pingTimeoutMs;
    if (isRecent && latest.isUserRemoved === isUserRemoved) return latest;
    const ping: ClientPing = {
      liveness,
      startedMs: nowMs,
      heardMs: liveness?.lastReceivedMs,
      isUserRemoved,
      state: 'unknown',
      returnedMs: 0,
      tcpCheckStarted: false,
    };
    if (liveness === undefined) return ping;
    this.#latestPings.set(liveness, ping);
    if (this.#updatePing(ping, nowMs) === 'outstanding') {
      liveness.ping();
      this.#outstanding.push(ping);
    }
    return ping;
  }

  /** Updates a ping from the state of its connection. An outstanding ping must be polled again. */
  #updatePing(ping: ClientPing, nowMs: number): 'finished' | 'outstanding' {
    const { liveness, startedMs, state } = ping;
    if (liveness === undefined) return 'finished';
    if (liveness.lastReceivedMs > startedMs) {
      if (state === 'unknown') ping.state = 'responsive';
      else ping.returnedMs = liveness.lastReceivedMs;
      return 'finished';
    }
    if (liveness.closedAtMs !== undefined) {
      if (state === 'unknown') ping.state = 'closed';
      return 'finished';
    }
    if (state === 'unknown' && !ping.tcpCheckStarted && nowMs - startedMs >= pingTimeoutMs) {
      void this.#checkTcp(ping, liveness);
    }
    return 'outstanding';
  }

  async #checkTcp(ping: ClientPing, { ports }: ConnectionLiveness): Promise<void> {
    ping.tcpCheckStarted = true;
    const isAcknowledged = ports === undefined ? undefined : await this.#isAcknowledged(ports);
    // The client may have responded or closed the connection during the check.
    if (ping.state !== 'unknown') return;
    ping.state = isAcknowledged === undefined ? 'silent' : isAcknowledged ? 'paused' : 'unreachable';
  }
}

/**
 * Combines the ping with what is known of the client's access. If its user was deleted, another member may have refused
 * one of its calls, upon which it gave up the lease or exited. So the ping of a deleted user means something else:
 * - `responsive`: the client runs and reaches this member, yet it stopped renewing. It counts as refused.
 * - `closed`: it may have exited after a refusal, or have been killed before that.
 */
export function clientStateOf(caller: LeaseCaller, ping: ClientPing | undefined): ClientState {
  if (caller.isRefused) return 'refused';
  if (ping?.isUserRemoved !== true) return ping?.state ?? 'unknown';
  if (ping.state === 'responsive') return 'refused';
  return ping.state === 'closed' ? 'closedOrRefused' : ping.state;
}

/**
 * Converts the time of a revocation from the node's clock to the API's (`member.clock`, which reads `nowMs`). The
 * history has read both at the node's last turn. Before the first turn, `monoMs` is undefined.
 */
export function revocationTimeMs(history: LeaseHistory, { atMs }: RevocationRecord, nowMs: number): number {
  const { hostMs: lastTurnOnNodeClockMs, monoMs: lastTurnOnApiClockMs = nowMs } = history;
  return lastTurnOnApiClockMs - (lastTurnOnNodeClockMs - atMs);
}
