/**
 * Runs one row against one product and prints the outcome as JSON. It is the first process of its own PID namespace, so
 * members and clients end when it exits.
 */

import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { clientTarget } from '../../cluster/launcher/layout.ts';
import { quantile } from '../../src/base/quantile.ts';
import { Client, type Lease } from '../../src/client/client.ts';
import { Cluster, type Server } from '../compat/cluster.ts';
import type { Effect, Member } from './faults.ts';
import { GoProgram } from './go-program.ts';
import type { AbandonedLease, Measurement, Outcome } from './results.ts';
import { clientPort, openRoute, type Route } from './routes.ts';
import { libraryLeaseCount, type Row, rows, sessionCount } from './rows.ts';

export interface Job {
  readonly rowName: string;
  readonly server: Server;
  readonly seconds: number;
  readonly requireLeader: boolean;
  readonly route: Route;
  readonly goProgram: string;
}

interface LoadReport {
  readonly succeeded: number;
  readonly failed: number;
  /** The sessions of the load's own client that ended. */
  readonly lost: number;
  readonly abandoned: AbandonedLease | null;
}

/** How long sessions are observed after a load, while members work off its requests and clean up its connections. */
const afterLoadMs = 3_000;

const { rowName, server, seconds, requireLeader, route, goProgram } = JSON.parse(process.argv[2] ?? '') as Job;
const row = rows.find(({ name }) => name === rowName) as Row;
const outcome: Outcome = await measure().catch((error: Error) => ({ error: error.message }));
process.stdout.write(JSON.stringify(outcome), () => process.exit());

async function measure(): Promise<Measurement> {
  const command: Server['command'] =
    row.syncDelayMs === undefined ? server.command : [goProgram, 'disk', String(row.syncDelayMs), ...server.command];
  const cluster = await Cluster.start({ ...server, command }, { clientPort });
  const load = row.load === undefined ? undefined : await prepareLoad(cluster, row.load);
  const endpoints = await openRoute(route, cluster);
  const sessions = await prepareSessions(cluster, endpoints);
  const leases = route === 'endpoints' ? [] : await holdLeases(endpoints);
  const members = await targetAndPeers(cluster);
  const delays = monitorEventLoopDelay({ resolution: 50 });
  delays.enable();
  sessions.start();
  const observed = await runFaultAndLoad(members, load);
  const { latenciesMs, ...counts } = await sessions.finish<{
    lost: number;
    leaderChanges: number;
    latenciesMs: number[];
  }>();
  return {
    ...counts,
    renewalP99Ms: quantile(Float64Array.from(latenciesMs).sort(), 0.99),
    ...observed,
    lost: counts.lost + observed.lost + countLost(leases),
    hostPauseMs: Math.round(delays.max / 1e6),
  };
}

async function prepareSessions({ endpoints, folder }: Cluster, given: readonly string[]): Promise<GoProgram> {
  const { ttlSeconds = 5, keepAliveSeconds = 0 } = row.client ?? {};
  const sessions = new GoProgram(
    goProgram,
    'sessions',
    [endpoints.join(), given.join(), sessionCount, ttlSeconds, keepAliveSeconds, String(requireLeader)],
    folder,
  );
  const { sessionsAt } = await sessions.read<{ sessionsAt: Record<string, number> }>();
  const unused = endpoints.find((endpoint) => sessionsAt[endpoint] === undefined);
  if (unused !== undefined) throw new Error(`no session renews through ${unused}; run the row again`);
  return sessions;
}

/** Each lease has a client of its own. Their renewals are not timed. */
async function holdLeases(endpoints: readonly string[]): Promise<readonly Lease[]> {
  const ttl = (row.client?.ttlSeconds ?? 5) * 1_000;
  const leases: Lease[] = [];
  while (leases.length < libraryLeaseCount) {
    leases.push(await new Client({ endpoints }).lease({ ttl }));
    // A fault must also meet a lease just before its renewal, when it has the least time left.
    await sleep(ttl / 3 / libraryLeaseCount);
  }
  await sleep(ttl / 3);
  return leases;
}

function countLost(leases: readonly Lease[]): number {
  const lost = leases.filter((lease) => !lease.held());
  for (const lease of lost) process.stderr.write(`${rowName}, Node.js client: ${lease.explain().text}\n`);
  return lost.length;
}

async function prepareLoad(cluster: Cluster, kind: string): Promise<GoProgram> {
  const endpoints =
    row.target === undefined || row.fault !== undefined
      ? cluster.endpoints.join()
      : clientTarget((await targetAndPeers(cluster))[0]);
  const load = new GoProgram(goProgram, 'load', [endpoints, kind], cluster.folder);
  await load.read();
  return load;
}

async function runFaultAndLoad(
  [target, ...peers]: [Member, ...Member[]],
  load: GoProgram | undefined,
): Promise<Pick<Measurement, 'effects' | 'abandoned' | 'lost'>> {
  const measureFault = row.fault?.(target, peers);
  load?.start();
  await sleep(seconds * 1_000);
  const effects: Effect[] = [];
  const fault = measureFault?.();
  if (fault !== undefined) effects.push({ count: fault.count, unit: `${fault.unit}, fault at ${target.name}` });
  const report = await load?.finish<LoadReport>();
  if (report !== undefined) {
    effects.push({ count: report.succeeded, unit: `calls served, ${report.failed} failed` });
    await sleep(afterLoadMs);
  }
  for (const { count, unit } of effects) if (count === 0) throw new Error(`the row had no effect: 0 ${unit}`);
  return { effects, lost: report?.lost ?? 0, abandoned: report?.abandoned ?? undefined };
}

async function targetAndPeers(cluster: Cluster): Promise<[Member, ...Member[]]> {
  const first = (await cluster.leader()) + (row.target === 'leader' ? 0 : 1);
  return [cluster.member(first % 3), cluster.member((first + 1) % 3), cluster.member((first + 2) % 3)];
}
