/**
 * The scenario of `npm run members`. It replaces members that lost their disks, and swaps two members, including the
 * leader, for new ones. It measures how long writes pause, and begins with leader failures as a baseline for that.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Prng } from '../../../src/base/prng.ts';
import { DynamicCluster } from '../../launcher/dynamic-cluster.ts';
import { clientTarget } from '../../launcher/layout.ts';
import { type Load, Runner, type RunOptions, type RunReport } from '../runner.ts';
import { createEtcd3Client } from '../workload.ts';
import { actions, allocatePorts, type Step, steps } from './actions.ts';

export interface ChangesOptions extends RunOptions, Pick<Load, 'leases'> {
  /** Rounds of each kind. */
  readonly rounds: number;
}

export interface ChangesReport extends RunReport {
  readonly putsWatched: number;
  /** The longest time without an acknowledged put in each round, in milliseconds. */
  readonly pausesMs: Readonly<Record<Step, readonly number[]>>;
}

export async function runChanges(options: ChangesOptions): Promise<ChangesReport> {
  const { rounds, leases, seed, log } = options;
  const cluster = await DynamicCluster.start();
  const ports = await allocatePorts(cluster);
  const load = { leases, writers: 8, watchesPuts: true, keepsPuts: true };
  await using runner = new Runner(cluster, createEtcd3Client(ports.map(clientTarget)), load, options);
  const prng = new Prng(seed, 'changes');
  const pausesMs: Record<Step, number[]> = { leaderKilled: [], replaced: [], exchanged: [] };

  await runner.underLoad(async () => {
    for (const step of steps) {
      for (let round = 1; round <= rounds; round++) {
        await pause(prng.between(500, 1_500));
        const pauseMs = await runner.puts.longestPause(() => actions[step]({ cluster, ports, prng }));
        pausesMs[step].push(pauseMs);
        await runner.checkRecovery();
        log(`${step} ${round}/${rounds}: writes paused for ${pauseMs.toFixed(0)} ms at most`);
      }
    }
  });
  return { ...runner.report(), putsWatched: runner.putsWatched, pausesMs };
}
