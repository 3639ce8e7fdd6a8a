/**
 * Runs the soak scenario: rounds of operations under light traffic, with TLS and authentication. One member runs
 * throughout, and its resources are measured after each operation.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Prng } from '../../../src/base/prng.ts';
import { DynamicCluster } from '../../launcher/dynamic-cluster.ts';
import { clientTarget } from '../../launcher/layout.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import { checkStates } from '../checks.ts';
import { allocatePorts } from '../membership/actions.ts';
import { Traffic } from '../membership/traffic.ts';
import { nowMs } from '../now.ts';
import { type ChaosOptions, saveLogs } from '../run.ts';
import { formatClock, Violations } from '../timeline.ts';
import { withRetries } from '../workload.ts';
import { type ClientError, checkClientErrors, type Period } from './client-errors.ts';
import { createReportingClient, type ErrorListener, runSession } from './clients.ts';
import { checkGrowth, describeUsage, type Trend, type Usage } from './growth.ts';
import { type Operation, operations } from './operations.ts';
import { measureUsage } from './usage.ts';

export interface SoakOptions extends Pick<ChaosOptions, 'seed' | 'log' | 'logDirectory'> {
  /** The round that is running at this time is the last. */
  readonly seconds: number;
  /** The number of leases that are kept alive. The same number is left to expire. */
  readonly leases: number;
}

export interface SoakReport {
  readonly seconds: number;
  readonly operations: number;
  readonly membersAdded: number;
  readonly putsAcknowledged: number;
  readonly renewals: number;
  readonly sessions: number;
  readonly clientErrors: number;
  readonly trends: readonly Trend[];
  readonly violations: readonly string[];
}

/** Compaction keeps the data at a constant size. */
const flags = ['--scrub-interval=1s', '--auto-compaction-retention=1m', '--bcrypt-cost=4'];

export async function runSoak(options: SoakOptions): Promise<SoakReport> {
  const directory = mkdtempSync(join(tmpdir(), 'leasehold-soak-'));
  const gcReportPath = join(directory, 'heap');
  let cluster: DynamicCluster | undefined;
  const clean = (): void => {
    for (const member of cluster?.allMembers ?? []) member.signal('SIGKILL');
    for (const path of [directory, cluster?.initial.directory ?? directory]) {
      rmSync(path, { recursive: true, force: true, maxRetries: 3 });
    }
  };
  process.once('exit', clean);
  try {
    cluster = await DynamicCluster.start({ flags, rootPassword: 'soak', faultEnv: { FAULT_GC_REPORT: gcReportPath } });
    return await runOnCluster(cluster, gcReportPath, options);
  } finally {
    await cluster?.stop();
    process.off('exit', clean);
    clean();
  }
}

async function runOnCluster(cluster: DynamicCluster, gcReportPath: string, options: SoakOptions): Promise<SoakReport> {
  const { seconds, leases, seed, log } = options;
  const startedMs = nowMs();
  const elapsedMs = (): number => nowMs() - startedMs;
  const permanent = cluster.members[0] as MemberProcess;
  const ports = await allocatePorts(cluster);
  const violations = new Violations(startedMs);
  const errors: ClientError[] = [];
  const periods: Period[] = [];
  const samples: Usage[] = [];
  let sessions = 0;
  let clientErrors = 0;

  const onError: ErrorListener = (endpoint, durationMs, error) =>
    void errors.push({ endpoint, sentMs: elapsedMs() - durationMs, failedMs: elapsedMs(), message: String(error) });
  /** Runs `work` as the next period. */
  const record = async <T>(name: Operation | 'no operation', work: () => Promise<T>): Promise<T> => {
    const fromMs = periods.at(-1)?.toMs ?? 0;
    const before = cluster.members.map((member) => ({ member, pid: member.pid }));
    const leader = name === 'no operation' ? undefined : await cluster.leader();
    try {
      return await work();
    } finally {
      const serving = before
        .filter(({ member, pid }) => member.running && member.pid === pid)
        .map(({ member }) => member);
      const changesLeader =
        leader !== undefined &&
        (name === 'kill' || !serving.includes(leader) || (name === 'transfer' && leader !== permanent));
      periods.push({
        name,
        fromMs,
        toMs: elapsedMs(),
        serving: serving.map(({ endpoint }) => endpoint),
        changesLeader,
      });
      clientErrors += errors.length;
      for (const text of checkClientErrors(errors.splice(0), periods)) violations.push(text);
    }
  };

  const client = createReportingClient(ports.map(clientTarget), permanent, onError);
  let traffic: Traffic | undefined;
  try {
    const trafficOptions = { leases, writers: 2, putIntervalMs: 50, prng: new Prng(seed, 'ttls'), violations };
    traffic = await record('no operation', () => Traffic.start(client, trafficOptions));
    const running = traffic;
    const prng = new Prng(seed, 'soak');
    for (const name of shuffledRounds(prng, () => elapsedMs() >= 1_000 * seconds)) {
      await record(name, () =>
        operations[name]({ cluster, ports, prng: prng.fork(`${samples.length}`), permanent, log }),
      );
      await record('no operation', async () => {
        if (await runSession(permanent, `lock/${samples.length}`, onError)) sessions++;
        await pause(1_000);
        const batch = await running.puts.nextBatch();
        await running.checkPuts(batch);
        await withRetries(() => client.delete().prefix(batch.prefix).exec());
        const usage = await measureUsage(permanent, gcReportPath);
        samples.push(usage);
        log(`${formatClock(elapsedMs())} of ${formatClock(1_000 * seconds)}: ${name}; ${describeUsage(usage)}`);
      });
    }
  } catch (error) {
    violations.push(`V1: the run stopped: ${error instanceof Error ? error.message : error}`);
  }
  await record('no operation', async () => {
    await traffic?.stop();
    await checkStates(cluster.members, violations);
  });
  const growth = checkGrowth(samples);
  for (const text of growth.violations) violations.push(text);
  client.close();
  if (violations.all.length > 0) saveLogs(cluster.allMembers, options);
  return {
    seconds: elapsedMs() / 1_000,
    operations: samples.length,
    membersAdded: cluster.allMembers.length - cluster.initial.members.length,
    putsAcknowledged: traffic?.puts.count ?? 0,
    renewals: traffic?.renewed.renewals ?? 0,
    sessions,
    clientErrors,
    trends: growth.trends,
    violations: violations.all.map(({ text }) => text),
  };
}

/** Yields every operation once per round, in random order, until `isOver` holds after a round. */
function* shuffledRounds(prng: Prng, isOver: () => boolean): Generator<Operation> {
  do {
    const remaining = Object.keys(operations) as Operation[];
    while (remaining.length > 0) yield* remaining.splice(prng.below(remaining.length), 1);
  } while (!isOver());
}
