/**
 * The scenario of `npm run chaos`: the faults of `faults.ts`, one at a time. It also checks that no lease expires late,
 * and that leadership is stable between the faults.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Prng } from '../../src/base/prng.ts';
import { DynamicCluster } from '../launcher/dynamic-cluster.ts';
import { checkElections, checkExpiries, deadlineMs } from './checks.ts';
import { type ChaosFault, injectFault, slowDiskEnv, smallDiskMember } from './faults.ts';
import { LeaderChanges } from './leader-changes.ts';
import { nowMs } from './now.ts';
import { RoleTracker } from './roles.ts';
import { atDisposalOrExit, type Load, Runner, type RunOptions, type RunReport } from './runner.ts';
import { mountSmallDisk, unmount } from './small-disk.ts';
import { expiryLags, type FaultEvent, formatClock, type Timeline, TimeSeries } from './timeline.ts';
import { createEtcd3Client } from './workload.ts';

export interface ChaosOptions extends RunOptions, Pick<Load, 'leases' | 'renewedTtlSeconds' | 'expiringTtlSecondsMax'> {
  readonly faults: readonly ChaosFault[];
  /** The number of rounds per fault, or the total duration. */
  readonly duration: { readonly rounds: number } | { readonly seconds: number };
  /** The members' settings. */
  readonly heartbeatMs?: number;
  readonly electionMs?: number;
}

export interface ChaosReport extends RunReport {
  /** A comma-separated list. */
  readonly fault: string;
  readonly rounds: number;
  /** The faults for which there was no time. */
  readonly faultsNotRun: readonly ChaosFault[];
  /** The worst expiry lag of an unrenewed lease, beyond the allowance for leader changes. */
  readonly worstLagMs: number;
  /** The number of elections besides one for each fault. */
  readonly unplannedElections: number;
  readonly putsUnknown: number;
  readonly cutRenewalsAcknowledged: number;
  /** Time from the fault to the next acknowledged put. */
  readonly unavailableMs: { readonly median: number; readonly max: number };
  readonly timeline: Timeline;
}

/** The faults that need proxies. Other runs avoid them: a proxy accepts connections even for a partitioned host. */
const proxiedFaults: readonly ChaosFault[] = ['cut', 'drop', 'far'];
/** Puts that were checked are deleted, and their history need not fill the quota. */
const memberFlags = ['--auto-compaction-mode=revision', '--auto-compaction-retention=1000'];
/** How long reads continue after the last deadline. This does not extend any deadline. */
const lastReadTimeoutMs = 30_000;

export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const dataDirs = mkdtempSync(join(tmpdir(), 'leasehold-chaos-'));
  const smallDiskPath = join(dataDirs, smallDiskMember);
  const reason = options.faults.includes('full-disk') ? mountSmallDisk(smallDiskPath) : undefined;
  const isMounted = options.faults.includes('full-disk') && reason === undefined;
  using _cleanup = atDisposalOrExit(() => {
    if (isMounted) unmount(smallDiskPath);
    rmSync(dataDirs, { recursive: true, force: true });
  });
  if (reason !== undefined) options.log(`full-disk is left out: ${reason}`);
  const faults = options.faults.filter((fault) => fault !== 'full-disk' || isMounted);
  if (faults.length === 0) throw new Error(`no fault is left: ${reason}`);
  return await runInDirectory({ ...options, faults }, dataDirs);
}

async function runInDirectory(options: ChaosOptions, dataDirs: string): Promise<ChaosReport> {
  const { faults, log, heartbeatMs = 100, electionMs = 1_000 } = options;
  const flags = [...memberFlags, `--heartbeat-interval=${heartbeatMs}`, `--election-timeout=${electionMs}`];
  const proxied = faults.some((fault) => proxiedFaults.includes(fault));
  const cluster = await DynamicCluster.start({ proxied, flags, faultEnv: slowDiskEnv, dataDirs });
  const client = createEtcd3Client(cluster.initial.endpoints);
  await using runner = new Runner(cluster, client, { ...options, writers: 8 }, options);
  const { startedMs, expiring, puts, violations } = runner;

  const roles = new RoleTracker(startedMs, cluster.members);
  const latencies = new TimeSeries();
  puts.on('acknowledged', (atMs, latencyMs) => latencies.add(atMs - startedMs, latencyMs));
  const changes = new LeaderChanges(electionMs);
  runner.poller.on('read', (_keys, sentMs, receivedMs, term) => changes.addRead(term, sentMs, receivedMs));
  const strikes: FaultEvent[] = [];
  let worstLagMs = 0;

  await runner.underLoad(async () => {
    log(`${runner.renewed.keys.length} leases kept alive, ${expiring.leases.length} left to expire`);
    for await (const { fault, prng, progress } of scheduleFaults(options)) {
      const fromMs = runner.elapsedMs;
      const before = changes.faults.length;
      const hurt = await injectFault(fault, { cluster, expiring, puts, changes, prng, electionMs });
      const awayMs = Math.max(...changes.faults.slice(before).map(({ leaderlessMs }) => leaderlessMs));
      strikes.push({ fault, hurt, fromMs, toMs: runner.elapsedMs, awayMs });
      await runner.checkRecovery();
      log(`${progress()}: ${fault} of ${hurt}; writes again after ${awayMs.toFixed(0)} ms`);
    }

    await expiring.stop();
    // Each fault adds seconds to the deadline of the leases that exist during it. These have the plain bound.
    await expiring.add(Math.min(10, options.leases));
    log(`no more faults; ${expiring.live.length} leases have yet to expire`);
    const { all } = changes;
    const endMs = Math.max(0, ...expiring.live.map((lease) => deadlineMs(lease, all))) + lastReadTimeoutMs;
    while (expiring.live.length > 0 && nowMs() < endMs) await pause(100);
    worstLagMs = checkExpiries(expiring, changes.all, violations);
    checkElections(changes, violations);
  });

  const outagesMs = strikes.map(({ awayMs }) => awayMs).sort((a, b) => a - b);
  return {
    fault: faults.join(','),
    ...runner.report(),
    rounds: strikes.length,
    faultsNotRun: faults.filter((fault) => !strikes.some((strike) => strike.fault === fault)),
    worstLagMs,
    unplannedElections: changes.unplanned.length,
    putsUnknown: puts.unknown,
    cutRenewalsAcknowledged: expiring.renewals,
    unavailableMs: { median: outagesMs[Math.floor(outagesMs.length / 2)] ?? 0, max: outagesMs.at(-1) ?? 0 },
    timeline: {
      strikes,
      members: await roles.stop(),
      puts: latencies.all(),
      lags: expiryLags(expiring.leases, startedMs),
      violations: violations.all,
    },
  };
}

/** Yields the faults in random order, each after a random pause, until the round or time limit is reached. */
async function* scheduleFaults({
  faults,
  duration,
  seed,
}: ChaosOptions): AsyncGenerator<{ fault: ChaosFault; prng: Prng; progress: () => string }> {
  const prng = new Prng(seed, 'chaos');
  const count = 'rounds' in duration ? duration.rounds * faults.length : Number.POSITIVE_INFINITY;
  const durationMs = 'seconds' in duration ? 1_000 * duration.seconds : Number.POSITIVE_INFINITY;
  const startedMs = nowMs();
  let remaining: ChaosFault[] = [];
  for (let round = 1; round <= count && nowMs() - startedMs < durationMs; round++) {
    await pause(prng.between(500, 2_500));
    if (remaining.length === 0) remaining = [...faults];
    const fault = remaining.splice(prng.below(remaining.length), 1)[0] as ChaosFault;
    const progress = (): string =>
      'rounds' in duration
        ? `round ${round}/${count}`
        : `${formatClock(nowMs() - startedMs)} of ${formatClock(durationMs)}`;
    yield { fault, prng: prng.fork(fault), progress };
  }
}
