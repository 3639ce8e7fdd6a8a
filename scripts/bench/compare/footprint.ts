/**
 * Measures what a user meets before any load: the time of one command and of a restart, and the memory that a first
 * load leaves behind. A Node.js process that does the least possible shows the limit for the two times.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { fetchPage, isReady } from '../../../cluster/launcher/member-process.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { median } from '../../../src/base/quantile.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import type { Cluster } from '../clusters.ts';
import { privateMib } from '../process-stats.ts';
import { progress, type Row, table } from '../report.ts';

export interface FootprintLoad {
  /** Puts one key with the server's own command-line tool. */
  runCommand(cluster: Cluster): Promise<unknown>;
  putMany(cluster: Cluster, count: number): Promise<unknown>;
}

const commandsPerRound = 7;
const restartsPerRound = 3;
const putCount = 50_000;
const pollMs = 10;
const startTimeoutMs = 60_000;

const bareClient = `http2.connect(process.argv[1]).request().on('end', () => process.exit()).resume()`;
const bareServer = `http.createServer((_, response) => response.end()).listen(process.argv[1], '127.0.0.1')`;

/** Returns the results as Markdown. It restarts members, so the clusters must serve no other measurement. */
export async function measureFootprint(
  clusters: readonly Cluster[],
  load: FootprintLoad,
  rounds: number,
): Promise<string> {
  progress('footprint: commands');
  await using server = createServer((_, response) => response.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const commandMs = await mediansInTurn(rounds * commandsPerRound, [
    ...clusters.map((cluster) => () => timeMs(() => load.runCommand(cluster))),
    () => timeMs(() => promisify(execFile)(process.execPath, ['-e', bareClient, url])),
  ]);

  progress('footprint: restarts');
  const restarts = clusters.map((cluster) => () => restartFollower(cluster));
  const restartMs = await mediansInTurn(rounds * restartsPerRound, [...restarts, startBareServer]);

  progress('footprint: memory');
  const memoryMib: number[] = [];
  for (const cluster of clusters) {
    await load.putMany(cluster, putCount);
    memoryMib.push(median(cluster.processes.members.map(({ pid }) => privateMib(pid))));
  }
  const rows: Row[] = [
    ['One command, ms', ...commandMs],
    ['Restart of a follower, ms', ...restartMs],
    [`Private memory after ${putCount.toLocaleString('en')} puts, MiB`, ...memoryMib, ''],
  ];
  return table(['Footprint', ...clusters.map(({ target }) => target), 'Bare Node.js'], rows);
}

/** Alternates between the measurements. The first result of each is dropped, because that run fills the caches. */
async function mediansInTurn(count: number, measurements: readonly (() => Promise<number>)[]): Promise<number[]> {
  const results = measurements.map((): number[] => []);
  for (let turn = 0; turn <= count; turn++) {
    for (const [index, measure] of measurements.entries()) results[index]?.push(await measure());
  }
  return results.map((values) => median(values.slice(1)));
}

async function timeMs(action: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await action();
  return performance.now() - startMs;
}

/** The time from the start of a killed follower until it is ready. */
async function restartFollower({ processes }: Cluster): Promise<number> {
  const leader = await processes.leader();
  const follower = processes.members.find((member) => member !== leader);
  if (follower === undefined) throw new Error('the cluster has no follower');
  await follower.stop('SIGKILL');
  return await timeMs(() => {
    follower.start();
    return follower.until(() => isReady(follower), 'readiness', startTimeoutMs, pollMs);
  });
}

async function startBareServer(): Promise<number> {
  const [port] = await freePorts(1);
  const startMs = performance.now();
  const server = spawn(process.execPath, ['-e', bareServer, String(port)], { stdio: 'ignore' });
  const exited = once(server, 'exit');
  try {
    await until(() => fetchPage({ endpoint: `127.0.0.1:${port}` }, ''), 'a response', startTimeoutMs, pollMs);
    return performance.now() - startMs;
  } finally {
    server.kill('SIGKILL');
    await exited;
  }
}
