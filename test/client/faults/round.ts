/**
 * Runs one round in virtual time: injects the planned faults, heals them, and then checks that the lock can be acquired
 * and that closed clients leak nothing.
 */
import { Prng } from '../../../src/base/prng.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { Checks } from './checks.ts';
import { Contender } from './contender.ts';
import { acquireByKind, lockName } from './hold.ts';
import { FaultInjector } from './injector.ts';
import { runNeighbors } from './neighbors.ts';
import { OwnerOracle } from './oracle.ts';
import type { Plan } from './plan.ts';
import { Store } from './store.ts';
import { Violation } from './violation.ts';

export interface RoundReport {
  readonly simulatedMs: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly holds: number;
  /** Holds that began while another was active, as read locks and semaphores allow. */
  readonly sharedHolds: number;
  readonly writes: number;
  /** Changes of owner. */
  readonly changes: number;
  /** The number of first checks after a pause or a wall clock jump, and how many reported a loss. */
  readonly looks: number;
  readonly looksLost: number;
  /** Holds whose signal a timer had aborted by the time another client acquired the lock. */
  readonly timedOut: number;
  readonly turnedAway: number;
  /** For naive holders: overlapping holds, and stale writes that an unfenced store would accept. */
  readonly overlaps: number;
  readonly stale: number;
  readonly fingerprint: string;
}

/** How long pending operations may take to finish after all faults are healed. */
const recoveryMs = 30_000;

/** Throws a `Violation` if an invariant is broken. */
export async function runRound(plan: Plan): Promise<RoundReport> {
  const { seed, members, memberDrifts: drifts } = plan;
  const oracle = new OwnerOracle(`${lockName}/`);
  let checks: Checks | undefined;
  await using cluster = await TestCluster.start({
    members,
    seed,
    drifts,
    look: (all) => checks?.afterStep(all),
  });
  const nowMs = (): number => cluster.clock.monotonicMs();
  const store = new Store(cluster.clock);
  checks = new Checks(oracle, store, nowMs);
  const injector = new FaultInjector(cluster, checks, oracle);
  const running: Promise<void>[] = [];
  const neighborPrng = new Prng(seed, 'neighbors');
  const hasNeighbors = plan.kind !== 'bare' && neighborPrng.chance(0.5);
  const stopNeighbors = new AbortController();
  if (hasNeighbors) void runNeighbors(cluster.client(), cluster.clock, neighborPrng, stopNeighbors.signal);
  for (const [i, contenderPlan] of plan.contenders.entries()) {
    const process = cluster.process({ drift: contenderPlan.drift });
    const prng = new Prng(seed, `contender ${i}`);
    const contender = new Contender(`c${i}`, contenderPlan, {
      process,
      kind: plan.kind,
      limit: plan.limit,
      prng,
      checks,
      hasNeighbors,
    });
    checks.contenders.push(contender);
    running.push(contender.run());
  }
  const { contenders } = checks;
  const firstFailure = Promise.race(running);
  injector.start(plan.faults);
  await Promise.race([cluster.advance(plan.faultsMs), firstFailure]);
  injector.healAll();
  stopNeighbors.abort();
  await cluster.advance(1_000);
  for (const contender of contenders) if (!contender.dead) contender.stop();
  const allFinished = Promise.all(running.filter((_, i) => contenders[i]?.dead === false));
  await requireSuccess(cluster.until(allFinished, { within: recoveryMs }), 'V9', nowMs, 'a contender did not finish');
  await assertLockAvailable(cluster, plan, oracle);
  checks.checkStore();
  await assertNoLeaks(cluster, contenders);
  const sum = (select: (contender: Contender) => number): number =>
    contenders.reduce((all, each) => all + select(each), 0);
  return {
    simulatedMs: nowMs(),
    faults: injector.counts,
    holds: sum(({ holds }) => holds),
    sharedHolds: checks.sharedHolds,
    writes: sum(({ writes }) => writes),
    changes: oracle.changes,
    looks: checks.firstChecks.all,
    looksLost: checks.firstChecks.lost,
    timedOut: checks.timedOut,
    turnedAway: store.rejected,
    overlaps: checks.overlaps,
    stale: store.stale,
    fingerprint: cluster.fingerprint,
  };
}

/** Checks that a new client can acquire the lock after recovery, with a token greater than all earlier ones. */
async function assertLockAvailable(
  cluster: TestCluster,
  { kind, contenders }: Plan,
  oracle: OwnerOracle,
): Promise<void> {
  const { clock } = cluster;
  const client = cluster.client();
  const exclusive = kind === 'semaphore' || kind === 'read-write' ? 'lock' : kind;
  const tokens = [...oracle.tokens];
  const request = { client, clock, ttlMs: 2_000, stop: new AbortController().signal };
  const within = Math.max(...contenders.map(({ ttlMs }) => ttlMs)) * 1.01 + 15_000;
  const nowMs = (): number => clock.monotonicMs();
  const hold = await requireSuccess(
    cluster.until(acquireByKind[exclusive](request), { within }),
    'V9',
    nowMs,
    'the lock is not free',
  );
  const greater = tokens.find((token) => hold !== undefined && token >= hold.token);
  if (greater !== undefined) throw new Violation('F1', nowMs(), `token ${hold?.token} after ${greater}`);
  await cluster.until(hold?.release(0) ?? Promise.resolve());
  await client.close();
}

/** Checks that closed clients have no pending timers or calls. */
async function assertNoLeaks(cluster: TestCluster, contenders: readonly Contender[]): Promise<void> {
  for (const { client, dead } of contenders) if (!dead) await client.close();
  await cluster.advance(100);
  for (const { process, dead, name: contenderName } of contenders) {
    if (dead || process.pending === 0) continue;
    throw new Violation(
      'V10',
      cluster.clock.monotonicMs(),
      `${contenderName} is closed and has ${process.pending} timers or calls`,
    );
  }
}

async function requireSuccess<T>(
  promise: Promise<T>,
  invariant: string,
  nowMs: () => number,
  text: string,
): Promise<T> {
  try {
    return await promise;
  } catch (error) {
    if (error instanceof Violation) throw error;
    throw new Violation(invariant, nowMs(), `${text}: ${error instanceof Error ? error.message : String(error)}`);
  }
}
