/**
 * One chaos run on real processes: faults strike one after the other while clients work. Then it checks that no acknowledged write is lost,
 * no kept lease is lost, no other lease ended early or too late, and all members have the same state. Bounded in rounds and time; ends its
 * processes by their ids.
 */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Prng } from '../../src/base/prng.ts';
import { ChangingCluster } from '../changing-cluster.ts';
import { allReady } from '../cluster.ts';
import { type ChaosFault, machine, strike } from './faults.ts';
import { deadlineMs, judgePuts, judgeSilent, judgeStates, type LeaderChange, look } from './judging.ts';
import { RoleWatch } from './roles.ts';
import { mountSmall, unmount } from './small-disk.ts';
import { clock, lagsOf, Steps, type Strike, type Timeline, Violations } from './timeline.ts';
import { clientOf, insist, KeptLeases, KeyWatch, nowMs, PutStream, SilentLeases } from './workload.ts';

export interface ChaosOptions {
  readonly faults: readonly ChaosFault[];
  /** Rounds of each fault, or how long they go on. */
  readonly lasts: { readonly rounds: number } | { readonly seconds: number };
  readonly keptLeases: number;
  readonly silentLeases: number;
  readonly keptTtlSeconds: number;
  readonly silentTtlSecondsMin: number;
  readonly silentTtlSecondsMax: number;
  readonly seed: bigint;
  /** The members' settings. */
  readonly heartbeatMs?: number;
  readonly electionMs?: number;
  readonly say: (line: string) => void;
  /** Where the members' logs are kept if a promise is broken. */
  readonly logsTo?: string;
}

export interface ChaosReport {
  /** With commas if there are several. */
  readonly fault: string;
  readonly seed: string;
  readonly rounds: number;
  readonly seconds: number;
  readonly renewals: number;
  readonly silentEnded: number;
  /** The latest end of an unrenewed lease, in ms after its deadline and beyond what leader changes allow. */
  readonly worstLagMs: number;
  readonly putsAcknowledged: number;
  readonly putsUnknown: number;
  readonly cutRenewalsAcknowledged: number;
  /** Time from the fault to the next acknowledged put. */
  readonly unavailableMs: { readonly median: number; readonly max: number };
  readonly violations: readonly string[];
  readonly timeline: Timeline;
}

/** The member whose disk is filled up. */
const smallName = 'n3';
/** Where machines are cut off, members had better meet without a proxy, which takes connections for them. */
const proxiedFaults: readonly ChaosFault[] = ['cut', 'drop', 'far'];
/** Puts that were checked are deleted, and their history need not fill the quota. */
const memberFlags = ['--auto-compaction-mode=revision', '--auto-compaction-retention=1000'];

export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const dataDirs = mkdtempSync(join(tmpdir(), 'leasehold-chaos-'));
  const small = join(dataDirs, smallName);
  const why = options.faults.includes('full-disk') ? mountSmall(small) : undefined;
  const isMounted = options.faults.includes('full-disk') && why === undefined;
  const clean = (): void => {
    if (isMounted) unmount(small);
    rmSync(dataDirs, { recursive: true, force: true });
  };
  process.once('exit', clean);
  if (why !== undefined) options.say(`full-disk is left out: ${why}`);
  const faults = options.faults.filter((fault) => fault !== 'full-disk' || isMounted);
  try {
    if (faults.length === 0) throw new Error(`no fault is left: ${why}`);
    return await runOn({ ...options, faults }, dataDirs);
  } finally {
    process.off('exit', clean);
    clean();
  }
}

async function runOn(options: ChaosOptions, dataDirs: string): Promise<ChaosReport> {
  const { say, seed, heartbeatMs = 100, electionMs = 1_000 } = options;
  const flags = [...memberFlags, `--heartbeat-interval=${heartbeatMs}`, `--election-timeout=${electionMs}`];
  const proxied = options.faults.some((fault) => proxiedFaults.includes(fault));
  const cluster = await ChangingCluster.start({ proxied, flags, strange: machine, dataDirs });
  const client = clientOf(cluster.first.endpoints);
  const kill = (): void => {
    for (const member of cluster.members) member.signal('SIGKILL');
  };
  process.once('exit', kill);
  try {
    const { silentTtlSecondsMin: least, silentTtlSecondsMax: most } = options;
    const ttls = new Prng(seed, 'ttls');
    const kept = new KeptLeases();
    const silent = new SilentLeases(client, options.silentLeases, () => ttls.between(least, most));
    await kept.start(client, options.keptLeases, options.keptTtlSeconds);

    const startedMs = nowMs();
    const violations = new Violations(startedMs);
    const latencies = new Steps();
    const puts = new PutStream((atMs, tookMs) => latencies.add(atMs - startedMs, tookMs));
    const roles = new RoleWatch(startedMs, cluster.members);
    const watch = new KeyWatch(client, 'leased/', (keys, sentMs, receivedMs) =>
      look(keys, sentMs, receivedMs, kept, silent, violations),
    );
    // The first leases may end before the last ones are granted, so the watch is there before.
    await silent.start().catch(async (error: unknown) => {
      await Promise.all([watch.stop(), roles.stop()]);
      throw error;
    });
    say(`${kept.keys.length} leases kept alive, ${silent.leases.length} that nobody renews`);
    puts.start(client, 8);

    const changes: LeaderChange[] = [];
    const strikes: Strike[] = [];
    let worstLagMs = 0;
    const blow = async (step: () => Promise<unknown>): Promise<void> => {
      const atMs = puts.mark();
      await step();
      changes.push({ atMs, leaderlessMs: (await puts.afterMark()) - atMs, electionMs });
    };
    const round = async (fault: ChaosFault, chance: Prng): Promise<Strike> => {
      const fromMs = nowMs() - startedMs;
      const before = changes.length;
      const hurt = await strike(fault, { cluster, silent, puts, chance, electionMs, small: smallName, blow });
      const toMs = nowMs() - startedMs;
      await allReady(cluster.members, 30_000);
      const ended = await puts.nextBatch();
      await insist(() => judgePuts(client, ended, violations));
      await insist(() => client.delete().prefix(ended.prefix).exec());
      const awayMs = Math.max(...changes.slice(before).map(({ leaderlessMs }) => leaderlessMs));
      return { fault, hurt, fromMs, toMs, awayMs };
    };
    const settle = async (): Promise<void> => {
      await silent.stop();
      say(`no more faults; ${silent.open.length} leases have yet to end`);
      const endMs = Math.max(0, ...silent.open.map((lease) => deadlineMs(lease, changes))) + 1_000;
      while (silent.open.length > 0 && nowMs() < endMs) await pause(100);
      await puts.stop();
      await watch.stop();
      worstLagMs = judgeSilent(silent, changes, violations);
      await judgePuts(client, puts, violations);
      await judgeStates(cluster.members, violations);
    };
    try {
      for await (const strike of rounds(options, round)) strikes.push(strike);
      await settle();
    } catch (error) {
      violations.push(`V1: the run stopped: ${error instanceof Error ? error.message : error}`);
      for (const { name, exits } of cluster.members) say(`${name} exits: ${exits.join(', ') || 'none'}`);
    }
    await Promise.all([silent.stop(), puts.stop(), watch.stop()]);
    for (const loss of kept.losses) violations.push(`kept lease lost: ${loss}`);
    kept.release();
    if (violations.all.length > 0) keepLogs(cluster, options);
    const away = strikes.map(({ awayMs }) => awayMs).sort((a, b) => a - b);
    return {
      fault: options.faults.join(','),
      seed: `0x${seed.toString(16)}`,
      rounds: strikes.length,
      seconds: (nowMs() - startedMs) / 1_000,
      renewals: kept.renewals,
      silentEnded: silent.leases.length - silent.open.length,
      worstLagMs,
      putsAcknowledged: puts.count,
      putsUnknown: puts.unknown,
      cutRenewalsAcknowledged: silent.renewals,
      unavailableMs: { median: away[Math.floor(away.length / 2)] ?? 0, max: away.at(-1) ?? 0 },
      violations: violations.all.map(({ text }) => text),
      timeline: {
        strikes,
        members: await roles.stop(),
        puts: latencies.all(),
        lags: lagsOf(silent.leases, startedMs),
        violations: violations.all,
      },
    };
  } finally {
    client.close();
    await cluster.stop();
    process.off('exit', kill);
  }
}

/** One round after the other, until their number or time is reached; says how each went. */
async function* rounds(
  { faults, lasts, seed, say }: ChaosOptions,
  round: (fault: ChaosFault, chance: Prng) => Promise<Strike>,
): AsyncGenerator<Strike> {
  const chance = new Prng(seed, 'chaos');
  const count = 'rounds' in lasts ? lasts.rounds * faults.length : Number.POSITIVE_INFINITY;
  const forMs = 'seconds' in lasts ? 1_000 * lasts.seconds : Number.POSITIVE_INFINITY;
  const startedMs = nowMs();
  let left: ChaosFault[] = [];
  for (let done = 1; done <= count && nowMs() - startedMs < forMs; done++) {
    await pause(chance.between(500, 2_500));
    if (left.length === 0) left = [...faults];
    const fault = left.splice(chance.below(left.length), 1)[0] as ChaosFault;
    const strike = await round(fault, chance.fork(fault));
    const at = 'rounds' in lasts ? `round ${done}/${count}` : `${clock(nowMs() - startedMs)} of ${clock(forMs)}`;
    say(`${at}: ${fault} of ${strike.hurt}; writes again after ${strike.awayMs.toFixed(0)} ms`);
    yield strike;
  }
}

function keepLogs(cluster: ChangingCluster, { logsTo, say }: ChaosOptions): void {
  if (logsTo === undefined) return;
  mkdirSync(logsTo, { recursive: true });
  for (const { name, logFile } of cluster.members)
    if (existsSync(logFile)) copyFileSync(logFile, join(logsTo, `${name}.log`));
  say(`the members' logs are in ${logsTo}`);
}
