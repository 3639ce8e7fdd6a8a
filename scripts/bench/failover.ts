/**
 * Stops the leader with SIGKILL or SIGTERM, and measures the time from the signal to the first grant in a newer term,
 * for clients that are already connected. It also measures the longest gap between grants, because the old leader may
 * still grant after SIGTERM.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../cluster/launcher/member-process.ts';
import { median } from '../../src/base/quantile.ts';
import { withLeasehold } from './clusters.ts';
import { Connection } from './connection.ts';
import type { Benchmark } from './options.ts';
import { progress, type Row, table } from './report.ts';

type StopSignal = 'SIGKILL' | 'SIGTERM';

const probeMs = 4;
const grant = { TTL: 60n };
/** How long grants run before the signal. */
const steadyMs = 300;
const timeoutMs = 15_000;
/** Pause between rounds, once all three members run again. */
const settleMs = 1_000;

interface Round {
  readonly firstGrantMs: number;
  readonly gapMs: number;
  readonly failures: number;
}

export const failover: Benchmark = {
  summary: 'time from the end of the leader process to the first grant by its successor',
  defaults: { rounds: 7 },
  run: ({ rounds }) =>
    withLeasehold(3, async (cluster) => {
      const rows = [await measure(cluster, 'SIGKILL', rounds), await measure(cluster, 'SIGTERM', rounds)];
      return table(['Signal', 'Median, ms', 'Longest, ms', 'Longest gap between grants, ms', 'Failed grants'], rows);
    }),
};

async function measure(cluster: ProcessCluster, signal: StopSignal, rounds: number): Promise<Row> {
  const results: Round[] = [];
  for (let n = 1; n <= rounds; n++) {
    const leader = await cluster.leader();
    const round = await runRound(cluster, leader, signal);
    progress(`round ${n}: first grant after ${round.firstGrantMs.toFixed(0)} ms, gap ${round.gapMs.toFixed(0)} ms`);
    results.push(round);
    await leader.stop(signal);
    leader.start();
    await cluster.ready();
    await pause(settleMs);
  }
  const times = results.map(({ firstGrantMs }) => firstGrantMs);
  const failed = results.reduce((sum, { failures }) => sum + failures, 0);
  return [signal, median(times), Math.max(...times), Math.max(...results.map(({ gapMs }) => gapMs)), failed];
}

async function runRound(cluster: ProcessCluster, leader: MemberProcess, signal: StopSignal): Promise<Round> {
  const others = cluster.members.filter((member) => member !== leader);
  const connections = others.map(({ endpoint }) => new Connection(endpoint));
  try {
    await Promise.all(connections.map((connection) => connection.call('leaseGrant', grant)));
    let failures = 0;
    let lastMs = performance.now();
    let gapMs = 0;
    let signalledMs = Number.POSITIVE_INFINITY;
    let oldTerm = 0;
    let resolveNewTerm: (ms: number) => void = () => undefined;
    const newTerm = new Promise<number>((resolve) => {
      resolveNewTerm = resolve;
    });
    const probe = async (connection: Connection): Promise<void> => {
      const response = await connection.call('leaseGrant', grant).catch(() => undefined);
      const nowMs = performance.now();
      if (response === undefined) {
        failures++;
        return;
      }
      gapMs = nowMs > signalledMs ? Math.max(gapMs, nowMs - lastMs) : 0;
      lastMs = Math.max(lastMs, nowMs);
      const term = Number(response.header?.raftTerm);
      if (nowMs <= signalledMs) oldTerm = Math.max(oldTerm, term);
      else if (term > oldTerm) resolveNewTerm(nowMs);
    };
    const probes = setInterval(() => {
      for (const connection of connections) void probe(connection);
    }, probeMs);
    try {
      await pause(steadyMs);
      signalledMs = performance.now();
      leader.signal(signal);
      const firstMs = await Promise.race([newTerm, pause(timeoutMs, undefined, { ref: false })]);
      if (firstMs === undefined) throw new Error(`no grant within ${timeoutMs} ms of ${signal}`);
      return { firstGrantMs: firstMs - signalledMs, gapMs, failures };
    } finally {
      clearInterval(probes);
    }
  } finally {
    for (const connection of connections) connection.close();
  }
}
