/**
 * Ends the leader by SIGKILL or SIGTERM, and measures the time until the others grant leases to clients already connected: from the signal
 * to the first grant of a newer term. Also measures the longest time without any grant, as the old leader may still grant after SIGTERM.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ProcessCluster } from '../../cluster/cluster.ts';
import type { MemberProcess } from '../../cluster/member-process.ts';
import { median } from '../../src/base/quantile.ts';
import { onLeasehold } from './clusters.ts';
import { ask } from './load/ask.ts';
import { Connection } from './load/connection.ts';
import { paths, requests, termOf } from './load/messages.ts';
import type { Benchmark } from './options.ts';
import { progress, type Row, table } from './report.ts';

type EndingSignal = 'SIGKILL' | 'SIGTERM';

const probeMs = 4;
const ttlSeconds = 60;
/** Time with answered grants before the signal. */
const steadyMs = 300;
const giveUpMs = 15_000;
/** Pause between rounds, once all three members run again. */
const calmMs = 1_000;

interface Round {
  readonly firstGrantMs: number;
  readonly gapMs: number;
  readonly refused: number;
}

export const failover: Benchmark = {
  summary: 'time from the end of the leader process to the first grant by its successor',
  defaults: { rounds: 7 },
  run: ({ rounds }) =>
    onLeasehold(3, async (cluster) => {
      const rows = [await measure(cluster, 'SIGKILL', rounds), await measure(cluster, 'SIGTERM', rounds)];
      return table(['Signal', 'Median, ms', 'Longest, ms', 'Longest gap between grants, ms', 'Failed grants'], rows);
    }),
};

async function measure(cluster: ProcessCluster, signal: EndingSignal, rounds: number): Promise<Row> {
  const found: Round[] = [];
  for (let n = 1; n <= rounds; n++) {
    const leader = await cluster.leader();
    const round = await oneRound(cluster, leader, signal);
    progress(`round ${n}: first grant after ${round.firstGrantMs.toFixed(0)} ms, gap ${round.gapMs.toFixed(0)} ms`);
    found.push(round);
    await leader.stop(signal);
    leader.start();
    await cluster.ready();
    await pause(calmMs);
  }
  const times = found.map(({ firstGrantMs }) => firstGrantMs);
  const failed = found.reduce((sum, { refused }) => sum + refused, 0);
  return [signal, median(times), Math.max(...times), Math.max(...found.map(({ gapMs }) => gapMs)), failed];
}

async function oneRound(cluster: ProcessCluster, leader: MemberProcess, signal: EndingSignal): Promise<Round> {
  const others = cluster.members.filter((member) => member !== leader);
  const connections = others.map(({ endpoint }) => new Connection(endpoint));
  const grant = requests.grant(ttlSeconds);
  try {
    await Promise.all(connections.map(({ ready }) => ready));
    let refused = 0;
    let lastMs = performance.now();
    let gapMs = 0;
    let signalledMs = Number.POSITIVE_INFINITY;
    let oldTerm = 0;
    let first: (ms: number) => void = () => undefined;
    const newTerm = new Promise<number>((resolve) => {
      first = resolve;
    });
    const probe = async (connection: Connection): Promise<void> => {
      const { code, message, nowMs } = await ask(connection, paths.grant, grant);
      if (code !== 0) {
        refused++;
        return;
      }
      gapMs = nowMs > signalledMs ? Math.max(gapMs, nowMs - lastMs) : 0;
      lastMs = Math.max(lastMs, nowMs);
      const term = termOf(message);
      if (nowMs <= signalledMs) oldTerm = Math.max(oldTerm, term);
      else if (term > oldTerm) first(nowMs);
    };
    const probes = setInterval(() => {
      for (const connection of connections) void probe(connection);
    }, probeMs);
    try {
      await pause(steadyMs);
      signalledMs = performance.now();
      leader.signal(signal);
      const firstMs = await Promise.race([newTerm, pause(giveUpMs, undefined, { ref: false })]);
      if (firstMs === undefined) throw new Error(`no grant within ${giveUpMs} ms of ${signal}`);
      return { firstGrantMs: firstMs - signalledMs, gapMs, refused };
    } finally {
      clearInterval(probes);
    }
  } finally {
    for (const connection of connections) connection.close();
  }
}
