/**
 * A `Member` for API tests. It has a real `StateMachine` and `WatchHub`, while the test controls the log, the clock and
 * the leader. A proposal is applied one microtask later.
 */

import type { Steps } from '../../../src/base/steps.ts';
import { findNextToExpire } from '../../../src/core/lessor/primary/next-to-expire.ts';
import type { LeaseQueryInput } from '../../../src/core/node/input.ts';
import { LeaseHistory } from '../../../src/core/node/lease-history.ts';
import type { ClientLeaseResponse, UnavailableReason } from '../../../src/core/node/requests/response.ts';
import type { Entry } from '../../../src/core/raft/entry.ts';
import { type LeaseObserver, StateMachine } from '../../../src/core/state/state-machine.ts';
import { WatchHub } from '../../../src/core/state/watch/hub.ts';
import type { Caller } from '../../../src/core/store/commands/caller.ts';
import { encodeCommand, packCommands } from '../../../src/core/store/commands/codec.ts';
import type { Command, LeaseId } from '../../../src/core/store/commands/command.ts';
import type { Outcome } from '../../../src/core/store/commands/outcome.ts';
import { FileUses } from '../../../src/server/api/auth/file-uses.ts';
import { CatchUp } from '../../../src/server/api/catch-up.ts';
import { hostClock } from '../../../src/server/api/host-clock.ts';
import { LeaseCallers } from '../../../src/server/api/lease/callers.ts';
import { LostLeases } from '../../../src/server/api/lease/lost-leases.ts';
import { HoldTimer } from '../../../src/server/api/lock/hold-timer.ts';
import type {
  Member,
  MemberEntry,
  MemberHeader,
  MemberOptions,
  MemberSnapshot,
  MemberStatus,
  RequestContext,
  StateDigest,
} from '../../../src/server/api/member.ts';
import { UnavailableError } from '../../../src/server/api/wire/errors.ts';
import type { RecentLine } from '../../../src/server/log/recent-lines.ts';
import { createCountingScheduler } from '../../../src/testing/scheduler.ts';

export const memberId = 0xddd6_7b31_2462_fd7bn;
export const clusterId = 12_101_053_776_118_486_841n;
export const otherMember = 77n;
export const learner = 78n;

export class FakeMember implements Member {
  readonly state = new StateMachine();
  readonly hub: WatchHub;
  readonly options: MemberOptions;
  readonly clock = hostClock;
  readonly scheduler = createCountingScheduler();
  readonly leaseHistory = new LeaseHistory();
  readonly leaseCallers = new LeaseCallers();
  readonly fileUses = new FileUses();
  readonly teamSizes = [];
  readonly lostLeases = new LostLeases(
    this.leaseHistory,
    this.leaseCallers,
    this.clock,
    async () => undefined,
    () => false,
  );
  leader = memberId;
  term = 2;
  quotaBytes = 512 * 1024 * 1024;
  isLearner = false;
  readonly catchUp: CatchUp = new CatchUp(this);
  readonly holdTimer: HoldTimer = new HoldTimer(this, async () => undefined);
  isReady = true;
  isRemoved = false;
  leadingTerm: number | undefined;
  nowMs = 0;
  frozenLeftMs = 0;
  recoveryWait = { locksMs: 0, leasedKeysMs: 0 };
  suspendReason: Member['suspendReason'];
  readonly #suspendListeners: (() => void)[] = [];
  /** If set, requests fail with this reason. */
  failWith: UnavailableReason | undefined;
  sweepFailsWith: UnavailableReason | undefined;
  moveSucceeds = true;
  readonly transferTargets: bigint[] = [];
  readonly proposed: Command[] = [];
  barriers = 0;
  defragmented = 0;
  snapshotData: { readonly pieces: readonly Uint8Array[]; readonly failure?: Error } = { pieces: [] };
  snapshotsOpen = 0;
  piecesRead = 0;
  /** Keep-alives for these leases wait until the test releases them. */
  readonly held = new Map<LeaseId, (() => void)[]>();
  readonly #deadlines = new Map<LeaseId, number>();
  #index = 0;
  #seq = 0;
  #leaseIds = 1000n;

  readonly #observer: LeaseObserver = {
    onGranted: () => {},
    onCheckpointed: () => {},
    onCleared: () => {},
    onRevoked: (slot, end) => {
      const { lessor } = this.state;
      this.leaseHistory.recordRevocation(lessor.idAt(slot), lessor.grantedMsAt(slot), end, this.#index, 0);
    },
  };

  constructor(options: Partial<MemberOptions> = {}) {
    this.hub = new WatchHub(this.state.history);
    this.options = {
      name: 'n1',
      minTtlSeconds: 2,
      minTtlMs: 100,
      maxTxnOps: 128,
      maxRequestBytes: 1_572_864,
      electionTimeoutMs: 1_000,
      newLeaseId: () => this.#leaseIds++,
      ...options,
    };
  }

  isStopping = false;
  isCutOff = false;
  lacksSpace = false;
  problems = () => [];
  clocksMs = () => [];

  onSuspended(listener: () => void): void {
    this.#suspendListeners.push(listener);
  }

  /** Simulates the detection of a diverged state. */
  markCorrupt(): void {
    this.suspendReason = 'corrupt';
    for (const listener of this.#suspendListeners) listener();
  }

  async propose(command: Command, ctx?: RequestContext): Promise<Outcome> {
    await undefined;
    if (this.failWith !== undefined) throw new UnavailableError(this.failWith);
    return this.apply(command, ctx?.caller);
  }

  put(key: string, value: string): Outcome {
    const more = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    return this.apply({ type: 'put', key: Buffer.from(key), value: Buffer.from(value), ...more });
  }

  /** Applies a command as the next entry. */
  apply(command: Command, caller?: Caller): Outcome {
    this.proposed.push(command);
    const origin = { member: memberId, boot: 1, seq: ++this.#seq };
    const payload = packCommands([
      encodeCommand({ origin, command, caller: this.state.authorizer.proposalCaller(caller) }),
    ]);
    const entry: Entry = { index: ++this.#index, term: this.term, kind: 'commands', payload };
    const [applied] = this.state.apply(entry, this.#observer);
    this.hub.advance();
    if (applied === undefined) throw new Error('the entry held one command');
    if (command.type === 'grant' && applied.outcome.ok) this.#deadlines.set(command.id, this.nowMs + command.ttlMs);
    return applied.outcome;
  }

  async barrier(): Promise<void> {
    this.barriers++;
    await undefined;
    if (this.failWith !== undefined) throw new UnavailableError(this.failWith);
  }

  localBarrier(): undefined {
    return undefined;
  }

  async whenFullyApplied(): Promise<void> {
    await undefined;
  }

  /** As if the leader had proposed all the sweeps. */
  async waitForSweep(): Promise<void> {
    await undefined;
    if (this.sweepFailsWith !== undefined) throw new UnavailableError(this.sweepFailsWith);
    this.apply({ type: 'sweep', revision: this.state.revision + 1, sub: 0 });
  }

  requestTimeoutMs(): number {
    return 5_000;
  }

  renew(renewal: LeaseQueryInput): void {
    queueMicrotask(() => this.keepAlive(renewal.id).then((response) => renewal.reply(response)));
  }

  async keepAlive(id: LeaseId): Promise<ClientLeaseResponse> {
    const queue = this.held.get(id);
    if (queue !== undefined) await new Promise<void>((release) => queue.push(release));
    const response = await this.timeToLive(id);
    if (response.type !== 'alive') return response;
    this.#deadlines.set(id, this.nowMs + response.grantedMs);
    return { ...response, remainingMs: response.grantedMs };
  }

  async timeToLive(id: LeaseId): Promise<ClientLeaseResponse> {
    await undefined;
    if (this.failWith !== undefined) return { type: 'unavailable', reason: this.failWith };
    const { lessor } = this.state;
    const slot = lessor.slotOf(id);
    if (slot < 0) return { type: 'gone' };
    const remainingMs = (this.#deadlines.get(id) ?? 0) - this.nowMs;
    return { type: 'alive', grantedMs: lessor.grantedMsAt(slot), remainingMs };
  }

  findNextToExpire(countMax: number): Steps<readonly LeaseId[]> {
    return findNextToExpire(
      this.state.lessor,
      { deadlineMsOf: (slot) => this.#deadlines.get(this.state.lessor.idAt(slot)) ?? 0 },
      countMax,
    );
  }

  /** The encoded report of each peer. */
  readonly reports = new Map<bigint, Uint8Array>();
  readonly lines: RecentLine[] = [];

  async fetchReport(member: bigint): Promise<Uint8Array | undefined> {
    return this.reports.get(member);
  }

  recentLines(): readonly RecentLine[] {
    return this.lines;
  }

  status(): MemberStatus {
    return {
      leader: this.leader,
      isLeader: this.leader === memberId,
      isLearner: this.isLearner,
      term: this.term,
      commitIndex: this.#index,
      appliedIndex: this.#index,
      sizeBytes: this.state.sizeBytes,
      liveBytes: this.state.liveBytes,
      quotaBytes: this.quotaBytes,
      alarms: this.state.alarms.list(),
    };
  }

  digest(): StateDigest {
    return { ...this.state.digestAtIndex(), revision: this.header().revision };
  }

  header(): MemberHeader {
    return { clusterId, memberId, revision: this.state.revision, term: this.term };
  }

  members(): readonly MemberEntry[] {
    const entry = (id: bigint, name: string, isLearner: boolean): MemberEntry => ({
      id,
      name,
      peerUrls: [`http://127.0.0.1:2380`],
      clientUrls: [`http://127.0.0.1:2379`],
      isLearner,
    });
    return [entry(otherMember, 'n2', false), entry(learner, 'n3', true), entry(memberId, 'n1', false)];
  }

  async defragment(): Promise<void> {
    this.defragmented++;
  }

  async snapshot(): Promise<MemberSnapshot> {
    const { pieces, failure } = this.snapshotData;
    const member = this;
    this.snapshotsOpen++;
    return {
      totalBytes: pieces.reduce((sum, piece) => sum + piece.length, 0),
      pieces: (async function* () {
        for (const piece of pieces) {
          member.piecesRead++;
          yield piece;
        }
        if (failure !== undefined) throw failure;
      })(),
      close: async () => void this.snapshotsOpen--,
    };
  }

  async moveLeader(target: bigint): Promise<boolean> {
    this.transferTargets.push(target);
    return this.moveSucceeds;
  }
}
