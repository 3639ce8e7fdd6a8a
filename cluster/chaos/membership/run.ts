/**
 * Repeatedly changes the membership of a real cluster under load. It replaces members that lost their disks, and swaps
 * two members, including the leader, for new ones. It then checks that no acknowledged write or lease was lost. As a
 * baseline for write pauses, it first measures leader failures.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Prng } from '../../../src/base/prng.ts';
import { DynamicCluster } from '../../launcher/dynamic-cluster.ts';
import { clientTarget } from '../../launcher/layout.ts';
import { checkStates } from '../checks.ts';
import { nowMs } from '../now.ts';
import { createEtcd3Client } from '../workload.ts';
import { actions, allocatePorts, type Step, steps } from './actions.ts';
import { Traffic } from './traffic.ts';

export interface ChangesOptions {
  /** Rounds of each kind. */
  readonly rounds: number;
  /** The number of leases that are kept alive. The same number is left to expire. */
  readonly leases: number;
  readonly seed: bigint;
  readonly log: (line: string) => void;
}

export interface ChangesReport {
  readonly seed: string;
  readonly seconds: number;
  readonly renewals: number;
  /** The number of unrenewed leases that expired. */
  readonly silentEnded: number;
  readonly putsAcknowledged: number;
  readonly putsWatched: number;
  /** The longest time without an acknowledged put in each round, in milliseconds. */
  readonly pausesMs: Readonly<Record<Step, readonly number[]>>;
  readonly violations: readonly string[];
}

export async function runChanges({ rounds, leases, seed, log }: ChangesOptions): Promise<ChangesReport> {
  const startedMs = nowMs();
  const prng = new Prng(seed, 'changes');
  const violations: string[] = [];
  const pausesMs: Record<Step, number[]> = { leaderKilled: [], replaced: [], exchanged: [] };
  const cluster = await DynamicCluster.start();
  const ports = await allocatePorts(cluster);
  const client = createEtcd3Client(ports.map(clientTarget));
  try {
    const traffic = await Traffic.start(client, { leases, writers: 8, putIntervalMs: 0, prng, violations });
    const { renewed, expiring, puts } = traffic;
    for (const step of steps) {
      for (let round = 1; round <= rounds; round++) {
        await pause(prng.between(500, 1_500));
        const pauseMs = await puts.longestPause(() => actions[step]({ cluster, ports, prng }));
        pausesMs[step].push(pauseMs);
        log(`${step} ${round}/${rounds}: writes paused for ${pauseMs.toFixed(0)} ms at most`);
      }
    }
    await traffic.stop();
    await traffic.checkPuts(puts);
    await checkStates(cluster.members, violations);
    return {
      seed: `0x${seed.toString(16)}`,
      seconds: (nowMs() - startedMs) / 1_000,
      renewals: renewed.renewals,
      silentEnded: expiring.leases.length - expiring.live.length,
      putsAcknowledged: puts.acknowledged.length,
      putsWatched: traffic.putsWatched,
      pausesMs,
      violations,
    };
  } catch (error) {
    for (const member of cluster.members) log(`${member.name}:\n${member.logTail(8)}`);
    throw error;
  } finally {
    client.close();
    await cluster.stop();
  }
}
