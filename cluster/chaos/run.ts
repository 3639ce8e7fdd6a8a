/**
 * Runs one chaos test on real processes, injecting faults one at a time under load. It checks that no acknowledged
 * write or renewed lease is lost, that no other lease expires early or late, and that all members have the same state.
 */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Prng } from '../../src/base/prng.ts';
import { waitUntilAllReady } from '../launcher/cluster.ts';
import { DynamicCluster } from '../launcher/dynamic-cluster.ts';
import type { MemberProcess } from '../launcher/member-process.ts';
import { checkElections, checkExpiries, checkLeasedKeys, checkPuts, checkStates, deadlineMs } from './checks.ts';
import { type ChaosFault, injectFault, slowDiskEnv } from './faults.ts';
import { LeaderChanges } from './leader-changes.ts';
import { nowMs } from './now.ts';
import { RoleTracker } from './roles.ts';
import { mountSmallDisk, unmount } from './small-disk.ts';
import { expiryLags, type FaultEvent, formatClock, type Timeline, TimeSeries, Violations } from './timeline.ts';
import { createEtcd3Client, ExpiringLeases, KeyPoller, PutStream, RenewedLeases, withRetries } from './workload.ts';

export interface ChaosOptions {
  readonly faults: readonly ChaosFault[];
  /** The number of rounds per fault, or the total duration. */
  readonly duration: { readonly rounds: number } | { readonly seconds: number };
  readonly renewedLeases: number;
  readonly expiringLeases: number;
  readonly renewedTtlSeconds: number;
  readonly expiringTtlSecondsMin: number;
  readonly expiringTtlSecondsMax: number;
  readonly seed: bigint;
  /** The members' settings. */
  readonly heartbeatMs?: number;
  readonly electionMs?: number;
  readonly log: (line: string) => void;
  /** The directory to which the members' logs are copied after a violation. */
  readonly logDirectory?: string;
}

export interface ChaosReport {
  /** A comma-separated list. */
  readonly fault: string;
  readonly seed: string;
  readonly rounds: number;
  /** The faults for which there was no time. */
  readonly faultsNotRun: readonly ChaosFault[];
  readonly seconds: number;
  readonly renewals: number;
  /** The number of unrenewed leases that expired. */
  readonly silentEnded: number;
  /** The worst expiry lag of an unrenewed lease, beyond the allowance for leader changes. */
  readonly worstLagMs: number;
  /** The number of elections besides one for each fault. */
  readonly unplannedElections: number;
  readonly putsAcknowledged: number;
  readonly putsUnknown: number;
  readonly cutRenewalsAcknowledged: number;
  /** Time from the fault to the next acknowledged put. */
  readonly unavailableMs: { readonly median: number; readonly max: number };
  readonly violations: readonly string[];
  readonly timeline: Timeline;
}

/** The member whose disk is filled up. */
const smallDiskMember = 'n3';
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
  const clean = (): void => {
    if (isMounted) unmount(smallDiskPath);
    rmSync(dataDirs, { recursive: true, force: true });
  };
  process.once('exit', clean);
  if (reason !== undefined) options.log(`full-disk is left out: ${reason}`);
  const faults = options.faults.filter((fault) => fault !== 'full-disk' || isMounted);
  try {
    if (faults.length === 0) throw new Error(`no fault is left: ${reason}`);
    return await runInDirectory({ ...options, faults }, dataDirs);
  } finally {
    process.off('exit', clean);
    clean();
  }
}

async function runInDirectory(options: ChaosOptions, dataDirs: string): Promise<ChaosReport> {
  const { log, seed, heartbeatMs = 100, electionMs = 1_000 } = options;
  const flags = [...memberFlags, `--heartbeat-interval=${heartbeatMs}`, `--election-timeout=${electionMs}`];
  const proxied = options.faults.some((fault) => proxiedFaults.includes(fault));
  const cluster = await DynamicCluster.start({ proxied, flags, faultEnv: slowDiskEnv, dataDirs });
  const client = createEtcd3Client(cluster.initial.endpoints);
  const kill = (): void => {
    for (const member of cluster.members) member.signal('SIGKILL');
  };
  process.once('exit', kill);
  try {
    const { expiringTtlSecondsMin: ttlMin, expiringTtlSecondsMax: ttlMax } = options;
    const ttls = new Prng(seed, 'ttls');
    const renewed = new RenewedLeases();
    const expiring = new ExpiringLeases(client, options.expiringLeases, () => ttls.between(ttlMin, ttlMax));
    await renewed.start(client, options.renewedLeases, options.renewedTtlSeconds);

    const startedMs = nowMs();
    const violations = new Violations(startedMs);
    const latencies = new TimeSeries();
    const puts = new PutStream((atMs, latencyMs) => latencies.add(atMs - startedMs, latencyMs));
    const roles = new RoleTracker(startedMs, cluster.members);
    const changes = new LeaderChanges(electionMs);
    const poller = new KeyPoller(client, 'leased/', (keys, sentMs, receivedMs, term) => {
      changes.addRead(term, sentMs, receivedMs);
      checkLeasedKeys(keys, sentMs, receivedMs, renewed, expiring, violations);
    });
    // The poller starts first, because the first leases may expire before the last ones are granted.
    await expiring.start().catch(async (error: unknown) => {
      await Promise.all([poller.stop(), roles.stop()]);
      throw error;
    });
    log(`${renewed.keys.length} leases kept alive, ${expiring.leases.length} left to expire`);
    puts.start(client, 8);

    const strikes: FaultEvent[] = [];
    let worstLagMs = 0;
    const disrupt = async (step: () => Promise<unknown>): Promise<void> => {
      const atMs = puts.mark();
      await step();
      const leaderlessMs = (await puts.afterMark()) - atMs;
      changes.addFault(atMs, leaderlessMs, nowMs());
    };
    const round = async (fault: ChaosFault, prng: Prng): Promise<FaultEvent> => {
      const fromMs = nowMs() - startedMs;
      const before = changes.faults.length;
      const hurt = await injectFault(fault, {
        cluster,
        expiring,
        puts,
        prng,
        electionMs,
        smallDiskMember,
        disrupt,
      });
      const toMs = nowMs() - startedMs;
      await waitUntilAllReady(cluster.members, 30_000);
      const batch = await puts.nextBatch();
      await withRetries(() => checkPuts(client, batch, violations));
      await withRetries(() => client.delete().prefix(batch.prefix).exec());
      const awayMs = Math.max(...changes.faults.slice(before).map(({ leaderlessMs }) => leaderlessMs));
      return { fault, hurt, fromMs, toMs, awayMs };
    };
    const settle = async (): Promise<void> => {
      await expiring.stop();
      // Each fault adds seconds to the deadline of the leases that exist during it. These have the plain bound.
      await expiring.add(Math.min(10, options.expiringLeases));
      log(`no more faults; ${expiring.live.length} leases have yet to expire`);
      const { all } = changes;
      const endMs = Math.max(0, ...expiring.live.map((lease) => deadlineMs(lease, all))) + lastReadTimeoutMs;
      while (expiring.live.length > 0 && nowMs() < endMs) await pause(100);
      await puts.stop();
      await poller.stop();
      worstLagMs = checkExpiries(expiring, changes.all, violations);
      checkElections(changes, violations);
      await checkPuts(client, puts, violations);
      await checkStates(cluster.members, violations);
    };
    try {
      for await (const event of rounds(options, round)) strikes.push(event);
      await settle();
    } catch (error) {
      violations.push(`V1: the run stopped: ${error instanceof Error ? error.message : error}`);
      for (const { name, exits } of cluster.members) log(`${name} exits: ${exits.join(', ') || 'none'}`);
    }
    await Promise.all([expiring.stop(), puts.stop(), poller.stop()]);
    for (const loss of renewed.losses) violations.push(`renewed lease lost: ${loss}`);
    renewed.release();
    if (violations.all.length > 0) saveLogs(cluster.members, options);
    const outagesMs = strikes.map(({ awayMs }) => awayMs).sort((a, b) => a - b);
    return {
      fault: options.faults.join(','),
      seed: `0x${seed.toString(16)}`,
      rounds: strikes.length,
      faultsNotRun: options.faults.filter((fault) => !strikes.some((strike) => strike.fault === fault)),
      seconds: (nowMs() - startedMs) / 1_000,
      renewals: renewed.renewals,
      silentEnded: expiring.leases.length - expiring.live.length,
      worstLagMs,
      unplannedElections: changes.unplanned.length,
      putsAcknowledged: puts.count,
      putsUnknown: puts.unknown,
      cutRenewalsAcknowledged: expiring.renewals,
      unavailableMs: { median: outagesMs[Math.floor(outagesMs.length / 2)] ?? 0, max: outagesMs.at(-1) ?? 0 },
      violations: violations.all.map(({ text }) => text),
      timeline: {
        strikes,
        members: await roles.stop(),
        puts: latencies.all(),
        lags: expiryLags(expiring.leases, startedMs),
        violations: violations.all,
      },
    };
  } finally {
    client.close();
    await cluster.stop();
    process.off('exit', kill);
  }
}

/** Runs and logs rounds until the round or time limit is reached. */
async function* rounds(
  { faults, duration, seed, log }: ChaosOptions,
  round: (fault: ChaosFault, prng: Prng) => Promise<FaultEvent>,
): AsyncGenerator<FaultEvent> {
  const prng = new Prng(seed, 'chaos');
  const count = 'rounds' in duration ? duration.rounds * faults.length : Number.POSITIVE_INFINITY;
  const durationMs = 'seconds' in duration ? 1_000 * duration.seconds : Number.POSITIVE_INFINITY;
  const startedMs = nowMs();
  let remaining: ChaosFault[] = [];
  for (let done = 1; done <= count && nowMs() - startedMs < durationMs; done++) {
    await pause(prng.between(500, 2_500));
    if (remaining.length === 0) remaining = [...faults];
    const fault = remaining.splice(prng.below(remaining.length), 1)[0] as ChaosFault;
    const event = await round(fault, prng.fork(fault));
    const progress =
      'rounds' in duration
        ? `round ${done}/${count}`
        : `${formatClock(nowMs() - startedMs)} of ${formatClock(durationMs)}`;
    log(`${progress}: ${fault} of ${event.hurt}; writes again after ${event.awayMs.toFixed(0)} ms`);
    yield event;
  }
}

export function saveLogs(
  members: readonly MemberProcess[],
  { logDirectory, log }: Pick<ChaosOptions, 'logDirectory' | 'log'>,
): void {
  if (logDirectory === undefined) return;
  mkdirSync(logDirectory, { recursive: true });
  for (const { name, logFile } of members) {
    if (existsSync(logFile)) copyFileSync(logFile, join(logDirectory, `${name}.log`));
  }
  log(`the members' logs are in ${logDirectory}`);
}
