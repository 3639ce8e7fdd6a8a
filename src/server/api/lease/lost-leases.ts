/**
 * Diagnoses leases that expired although a client had been renewing them through this member. The client's connection
 * is pinged immediately, because the client may recover later. Neither a paused process nor a partitioned one responds,
 * but the host of a paused process still acknowledges TCP segments.
 */
import { type LeaseHistory, type RevocationRecord, revocationsMax } from '../../../core/node/lease-history.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import type { ConnectionLiveness } from '../../../transport/rpc/service.ts';
import type { HostClock } from '../host-clock.ts';
import type { LastRenewal, LeaseCaller, LeaseCallers } from './callers.ts';

/**
 * The result of a probe.
 * - `responsive`: the client responded promptly.
 * - `closed`: its connection was closed.
 * - `paused`: its host acknowledged the ping, but the process did not respond.
 * - `unreachable`: the ping was not acknowledged.
 * - `silent`: either `paused` or `unreachable`.
 */
type ProbeState = 'unknown' | 'responsive' | 'closed' | 'paused' | 'unreachable' | 'silent';
export type ClientState = ProbeState | 'refused' | 'closedOrRefused';

/** A liveness probe of one connection, shared by all of its leases that expired at about the same time. */
export interface ClientProbe {
  readonly liveness: ConnectionLiveness | undefined;
  readonly startedMs: number;
  /** When the client had last sent data before the probe. */
  readonly heardMs: number | undefined;
  /** Whether the client's user no longer existed. */
  readonly isUserRemoved: boolean;
  state: ProbeState;
  /** When an unresponsive client sent data again; 0 until then. */
  recoveredMs: number;
  /** Whether the kernel's TCP state has been requested. */
  tcpCheckStarted: boolean;
}

export interface LostLease {
  readonly revocation: RevocationRecord;
  readonly revokedMs: number;
  readonly renewal: LastRenewal;
  readonly probe: ClientProbe;
}

const pingTimeoutMs = 1_000;
/** Also allows for reading the kernel's TCP state, which is sampled once a second. */
const probeTimeoutMs = 3 * pingTimeoutMs;
const probePollMs = 50;
/** Limits on the revocations examined per poll, and on the outstanding probes. */
const revocationsPerPoll = 10_000;
const probesMax = 10_000;

/** Whether the client's host has acknowledged all data sent on a connection; undefined if that is unknown. */
type TcpCheck = (ports: NonNullable<ConnectionLiveness['ports']>) => Promise<boolean | undefined>;

export class LostLeases {
  readonly #leaseHistory: LeaseHistory;
  readonly #callers: LeaseCallers;
  readonly #clock: HostClock;
  readonly #isAcknowledged: TcpCheck;
  readonly #isRemoved: (user: string) => boolean;
  /** Ring buffers indexed like the revocations in `LeaseHistory`. Those include expiries. */
  readonly #renewals: (LastRenewal | undefined)[] = [];
  readonly #probesByRevocation: (ClientProbe | undefined)[] = [];
  /** Outstanding probes, oldest first. */
  #probes: ClientProbe[] = [];
  /** The latest probe of each connection. */
  readonly #latestProbes = new WeakMap<ConnectionLiveness, ClientProbe>();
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
    this.#isRemoved = isRemoved;
    this.#leaseHistory = leaseHistory;
    this.#callers = callers;
    this.#clock = clock;
    this.#isAcknowledged = isAcknowledged;
  }

  /** Starts probes for newly expired leases and updates the outstanding ones. Call it several times a second. */
  poll(): void {
    const nowMs = this.#clock.nowMs();
    const { count } = this.#leaseHistory;
    const last = Math.min(count, this.#nextUnexamined + revocationsPerPoll);
    for (; this.#nextUnexamined < last; this.#nextUnexamined++) this.#examine(this.#nextUnexamined, nowMs);
    const probes = this.#probes.slice(-probesMax);
    this.#probes = [];
    for (const probe of probes) if (this.#updateProbe(probe, nowMs) === 'outstanding') this.#probes.push(probe);
  }

  get(id: LeaseId): LostLease | undefined {
    return this.#getBySequence(this.#leaseHistory.findSequence(id));
  }

  /**
   * Returns up to `countMax` expired leases that had been renewed at least once and whose probes have finished or timed
   * out, and the number omitted. Each lease is reported once.
   */
  takeDiagnosed(countMax: number): { readonly leases: readonly LostLease[]; readonly omitted: number } {
    const nowMs = this.#clock.nowMs();
    const leases: LostLease[] = [];
    let omitted = 0;
    this.#nextUnreported = Math.max(this.#nextUnreported, this.#nextUnexamined - revocationsMax);
    for (; this.#nextUnreported < this.#nextUnexamined; this.#nextUnreported++) {
      const slot = this.#nextUnreported % revocationsMax;
      if (this.#renewals[slot]?.caller.isGrant !== false) continue;
      if (this.#isPending(this.#probesByRevocation[slot] as ClientProbe, nowMs)) break;
      const lost = leases.length < countMax ? this.#getBySequence(this.#nextUnreported) : undefined;
      if (lost === undefined) omitted++;
      else leases.push(lost);
    }
    return { leases, omitted };
  }

  /** Resolves when the probe has finished or timed out. */
  async waitForProbe({ probe }: LostLease): Promise<void> {
    while (this.#isPending(probe, this.#clock.nowMs())) {
      await new Promise<void>((resolve) => this.#clock.after(probePollMs, resolve));
      this.poll();
    }
  }

  #isPending({ liveness, state, startedMs }: ClientProbe, nowMs: number): boolean {
    return liveness !== undefined && state === 'unknown' && nowMs - startedMs < probeTimeoutMs;
  }

  #examine(sequence: number, nowMs: number): void {
    const id = this.#leaseHistory.expiredIdAt(sequence);
    const renewal = id === undefined ? undefined : this.#callers.getLastRenewal(id);
    this.#renewals[sequence % revocationsMax] = renewal;
    this.#probesByRevocation[sequence % revocationsMax] = renewal && this.#startProbe(renewal.caller, nowMs);
  }

  #getBySequence(sequence: number): LostLease | undefined {
    if (sequence < 0 || sequence >= this.#nextUnexamined) return undefined;
    const revocation = this.#leaseHistory.revocationAt(sequence);
    const renewal = this.#renewals[sequence % revocationsMax];
    const probe = this.#probesByRevocation[sequence % revocationsMax];
    if (revocation === undefined || renewal === undefined || probe === undefined) return undefined;
    const revokedMs = revocationTimeMs(this.#leaseHistory, revocation, this.#clock.nowMs());
    return { revocation, revokedMs, renewal, probe };
  }

  #startProbe({ liveness, user }: LeaseCaller, nowMs: number): ClientProbe {
    const latest = liveness && this.#latestProbes.get(liveness);
    const isUserRemoved = this.#isRemoved(user);
    if (latest?.isUserRemoved === isUserRemoved && nowMs - latest.startedMs < pingTimeoutMs) return latest;
    const probe: ClientProbe = {
      liveness,
      startedMs: nowMs,
      heardMs: liveness?.lastReceivedMs,
      isUserRemoved,
      state: 'unknown',
      recoveredMs: 0,
      tcpCheckStarted: false,
    };
    if (liveness === undefined) return probe;
    this.#latestProbes.set(liveness, probe);
    if (this.#updateProbe(probe, nowMs) === 'outstanding') {
      liveness.ping();
      this.#probes.push(probe);
    }
    return probe;
  }

  /** Updates a probe from the state of its connection. An outstanding probe must be polled again. */
  #updateProbe(probe: ClientProbe, nowMs: number): 'finished' | 'outstanding' {
    const { liveness, startedMs, state } = probe;
    if (liveness === undefined) return 'finished';
    if (liveness.lastReceivedMs > startedMs) {
      if (state === 'unknown') probe.state = 'responsive';
      else probe.recoveredMs = liveness.lastReceivedMs;
      return 'finished';
    }
    if (liveness.closedAtMs !== undefined) {
      if (state === 'unknown') probe.state = 'closed';
      return 'finished';
    }
    if (state === 'unknown' && !probe.tcpCheckStarted && nowMs - startedMs >= pingTimeoutMs) {
      void this.#checkTcp(probe, liveness);
    }
    return 'outstanding';
  }

  async #checkTcp(probe: ClientProbe, { ports }: ConnectionLiveness): Promise<void> {
    probe.tcpCheckStarted = true;
    const isAcknowledged = ports === undefined ? undefined : await this.#isAcknowledged(ports);
    probe.state = isAcknowledged === undefined ? 'silent' : isAcknowledged ? 'paused' : 'unreachable';
  }
}

/**
 * A client without a user may have given up its lease, or exited, when another member refused another call. It may
 * also have been paused or killed before.
 */
export function clientStateOf(caller: LeaseCaller, probe: ClientProbe | undefined): ClientState {
  if (caller.isRefused) return 'refused';
  if (probe?.isUserRemoved !== true) return probe?.state ?? 'unknown';
  if (probe.state === 'responsive') return 'refused';
  return probe.state === 'closed' ? 'closedOrRefused' : probe.state;
}

/** Converts the time of a revocation to the member's clock. `history.hostMs` corresponds to `history.monoMs`. */
export function revocationTimeMs(history: LeaseHistory, { atMs }: RevocationRecord, nowMs: number): number {
  return (history.monoMs ?? nowMs) - (history.hostMs - atMs);
}
