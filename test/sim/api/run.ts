/**
 * One run of the API simulation. Clients use etcd's RPCs on members with the real API layer, under random faults. Then
 * the faults end, every client must finish its work, and the history of what the clients saw is checked. The seed
 * determines everything.
 */
import { Prng } from '../../../src/base/prng.ts';
import { LeaseError } from '../../../src/client/errors.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { Violation } from '../violation.ts';
import { checkHistory, commitMsMax } from './checks.ts';
import { Cluster } from './cluster.ts';
import { type FaultKind, faults, writeScannedKeys } from './faults.ts';
import { emptyHistory, type History } from './history.ts';
import { abandonLeases, liveTtlSeconds } from './lease-clients.ts';
import { LockClient } from './lock-client.ts';
import { Session } from './session.ts';
import { Stub } from './stub.ts';
import { watchAllKeys } from './watch-client.ts';

export interface RunReport {
  /** Equal for runs with the same events at the same times. */
  readonly fingerprint: string;
  readonly simulatedMs: number;
  /** How often each fault occurred, and how much the clients achieved. */
  readonly counts: Readonly<Record<string, number>>;
}

/** Receives a line for each fault. */
export type Trace = (line: string) => void;

const faultsMs = 30_000;
/**
 * The clients must finish within this time after the faults. A lock may first have to wait for a lease of 60 s to
 * expire.
 */
const recoveryMsMax = 180_000;
const sampleMs = 100;
/** A member counts as behind if it has not applied what another had applied this long ago. */
const lagMsMax = 2_000;

/** Rejects with a `Violation` if a guarantee does not hold. */
export async function runApiSimulation(seed: bigint, trace?: Trace): Promise<RunReport> {
  const run = new Run(seed, trace);
  try {
    return await run.run();
  } finally {
    run.cluster.stop();
  }
}

const appliedIndexOf = ({ node }: TestMember): number => node?.machine.appliedIndex ?? 0;

class Run {
  readonly cluster: Cluster;
  readonly #random: Prng;
  readonly #trace: Trace | undefined;
  readonly #history: History = emptyHistory();
  readonly #stubs: Stub[] = [];
  readonly #counts: Record<string, number> = {};
  /** The highest applied index in each sample of the last `lagMsMax`. */
  #appliedIndexes: number[] = [];

  constructor(seed: bigint, trace: Trace | undefined) {
    this.#random = new Prng(seed, 'api');
    this.#trace = trace;
    this.cluster = new Cluster(seed, this.#random.pick([3, 3, 3, 5]));
  }

  async run(): Promise<RunReport> {
    const { cluster } = this;
    void this.#recordLeadership();
    try {
      await cluster.driver.until(this.#runClients(), faultsMs + recoveryMsMax);
    } catch (error) {
      // A broken guarantee explains more than its consequences.
      checkHistory(this.#history);
      if (!(error instanceof LeaseError && error.code === 'timeout')) throw error;
      throw new Violation('V9', `the clients had not finished ${recoveryMsMax / 1_000} s after the faults`);
    }
    checkHistory(this.#history);
    const { holds, leases } = this.#history;
    const counts = {
      ...this.#counts,
      holds: holds.length,
      'retried holds': holds.filter(({ attempts }) => attempts > 1).length,
      'abandoned leases': leases.filter(({ isAbandoned }) => isAbandoned).length,
    };
    return { fingerprint: cluster.timeline.fingerprint, simulatedMs: cluster.nowMs, counts };
  }

  async #runClients(): Promise<void> {
    const history = this.#history;
    await writeScannedKeys(this.#newStub());
    // Live holders keep their leases only while a majority is healthy, so half of the runs confine their faults to one
    // member.
    const hasOneFaultyMember = this.#random.chance(0.5);
    const holders = await Promise.all(
      Array.from({ length: hasOneFaultyMember ? 6 : 0 }, () => Session.grant(this.#newStub(), history, liveTtlSeconds)),
    );
    let hasFaults = true;
    const isRunning = (): boolean => hasFaults;
    const names = ['a', 'a', 'a', 'b', 'b', 'c'].slice(0, hasOneFaultyMember ? 3 : 6);
    const clients = [
      ...holders.map((session) => this.#keepAlive(session)),
      ...names.map((name) => new LockClient(this.#newStub(), history, name).run(isRunning)),
      ...[1, 2].map(() => abandonLeases(this.#newStub(), history, isRunning)),
      watchAllKeys(this.#newStub(), isRunning),
    ];
    const injection = (hasOneFaultyMember ? this.#degradeOneMember() : this.#injectAnyFaults()).then(() => {
      hasFaults = false;
      for (const session of holders) session.stop();
    });
    await Promise.all([injection, ...clients]);
  }

  async #keepAlive(session: Session): Promise<void> {
    if (!(await session.keepAlive())) return;
    const { id, seenGone } = session.record;
    const cause = seenGone.length > 0 ? 'it had expired' : 'no renewal was acknowledged for a whole TTL';
    throw new Violation('V13', `a live holder lost lease ${id} at ${this.#now()}: ${cause}`);
  }

  /** One member has one fault at a time, and one client may send expensive requests. */
  async #degradeOneMember(): Promise<void> {
    const random = this.#random;
    const member = this.#pickMember();
    const memberFaults = this.#repeat(async () => {
      await this.#untilAnotherCanLead(member);
      const kind = random.pick<FaultKind>([
        'limited-bandwidth',
        'limited-bandwidth',
        'isolate',
        'cut',
        'crash',
        'reset',
      ]);
      await this.#inject(kind, member, random.between(2_000, 15_000));
    });
    const load =
      random.chance(0.4) && this.#inject('expensive-requests', this.#pickMember(), random.between(10_000, faultsMs));
    await Promise.all([memberFaults, load]);
  }

  /**
   * Cut links can leave one follower after another with seconds of expensive entries to apply. If all are behind, no
   * majority is healthy, and V13 does not cover a further fault.
   */
  async #untilAnotherCanLead(member: TestMember): Promise<void> {
    const { cluster } = this;
    const isBehind = (other: TestMember): boolean => appliedIndexOf(other) < (this.#appliedIndexes[0] ?? 0);
    while (cluster.others(member).every(isBehind)) await cluster.sleep(sampleMs);
  }

  /** Two faults at a time, on any members. */
  async #injectAnyFaults(): Promise<void> {
    const random = this.#random;
    const kinds = Object.keys(faults) as FaultKind[];
    const active = new Set<FaultKind>();
    const injectOne = async (): Promise<void> => {
      const kind = random.pick(kinds.filter((each) => !active.has(each)));
      active.add(kind);
      await this.#inject(kind, this.#pickMember(), random.between(200, 7_000));
      active.delete(kind);
    };
    await Promise.all([this.#repeat(injectOne), this.#repeat(injectOne)]);
  }

  async #repeat(injectOne: () => Promise<void>): Promise<void> {
    const { cluster } = this;
    for (const endMs = cluster.nowMs + faultsMs - 5_000; cluster.nowMs < endMs; await injectOne()) {
      await cluster.sleep(this.#random.between(0, 3_000));
    }
  }

  async #inject(kind: FaultKind, member: TestMember, ms: number): Promise<void> {
    const { cluster } = this;
    this.#counts[kind] = (this.#counts[kind] ?? 0) + 1;
    this.#trace?.(`${this.#now()} ${kind} on ${member.plan.name} for ${ms} ms`);
    await faults[kind]({ cluster, random: this.#random, history: this.#history, stubs: this.#stubs, member }, ms);
  }

  #pickMember(): TestMember {
    const { primary, members } = this.cluster;
    return primary !== undefined && this.#random.chance(0.25) ? primary : this.#random.pick(members);
  }

  /**
   * Records when the leader is missing, new, paused or unable to commit, because the bound on expiry starts anew at
   * those times.
   */
  async #recordLeadership(): Promise<void> {
    const { cluster } = this;
    let term: number | undefined;
    let lastIndexes: number[] = [];
    for (;;) {
      await cluster.sleep(sampleMs);
      const { primary } = cluster;
      const raft = primary?.node?.raft.status();
      if (raft?.term !== term) this.#trace?.(`${this.#now()} the leader is ${primary?.plan.name ?? 'missing'}`);
      lastIndexes = [...lastIndexes, raft?.lastIndex ?? 0].slice(-commitMsMax / sampleMs);
      const appliedIndex = Math.max(...cluster.members.map(appliedIndexOf));
      this.#appliedIndexes = [...this.#appliedIndexes, appliedIndex].slice(-lagMsMax / sampleMs);
      const isStable =
        raft !== undefined && raft.term === term && !primary?.host.paused && raft.commit >= (lastIndexes[0] as number);
      if (!isStable) this.#history.unstableMs.push(cluster.nowMs);
      term = raft?.term;
    }
  }

  #newStub(): Stub {
    const stub = new Stub(this.cluster, this.#random.fork(`client ${this.#stubs.length}`));
    this.#stubs.push(stub);
    return stub;
  }

  #now(): string {
    return `${(this.cluster.nowMs / 1_000).toFixed(3)} s`;
  }
}
