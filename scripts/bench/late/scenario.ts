/**
 * Measures how late unrenewed leases expire under one fault, while a client keeps other leases alive. The delay counts
 * from one TTL after the grant's response. A lease is early if it expires within one TTL of the request.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { withFreshCluster } from '../clusters.ts';
import type { Target } from '../options.ts';
import { progress } from '../report.ts';
import { type Fault, injectFault, type LeaseGroup } from './faults.ts';
import type { HolderJob } from './holder-process.ts';
import { JobProcess } from './job-process.ts';
import { ClusterObserver } from './observer.ts';

type Holder = JobProcess<HolderJob, number>;

export interface ScenarioOptions {
  readonly target: Target;
  readonly fault: Fault;
  readonly ttlSeconds: number;
  /** Number of leases that a client renews throughout. */
  readonly renewedLeases: number;
}

export interface ExpiryResult extends LeaseGroup {
  /** One value per lease. A lease that still exists counts as expired at the end of the wait. */
  readonly lateSeconds: readonly number[];
  readonly unexpired: number;
  readonly early: number;
  readonly renewedLost: number;
}

/** The number of leases in each group. */
const leases = 10;
const prefix = 'bench/late/';
/** The wait for expiry ends this long after four TTLs. */
const extraWaitMs = 30_000;
/**
 * The age of the leases at the first fault, and the interval between faults, in TTLs. All faults occur before the
 * leases are due.
 */
const freshTtls = 0.2;
const agedTtls = 0.55;
const intervalTtls = 0.2;
const triesMax = 3;
/** Maximum time until renewals of new leases are steady. */
const settleMsMax = 3_000;

interface Lease {
  readonly key: string;
  readonly sentMs: number;
  readonly receivedMs: number;
}

/** Runs one group of leases; two if their age matters. */
export async function runScenario(options: ScenarioOptions): Promise<readonly ExpiryResult[]> {
  for (let tries = 1; ; tries++) {
    // On leasehold, leases lost during preparation count. An etcd that cannot hold them gets another attempt.
    const mayGiveUp = options.target === 'etcd' && tries < triesMax;
    const results = await withFreshCluster(options.target, (cluster) => attempt(options, cluster, mayGiveUp));
    if (results !== undefined) return results;
  }
}

/** Undefined if it gives up because leases were lost before the first fault. */
async function attempt(
  options: ScenarioOptions,
  cluster: ProcessCluster,
  mayGiveUp: boolean,
): Promise<readonly ExpiryResult[] | undefined> {
  const { ttlSeconds, renewedLeases } = options;
  const observer = new ClusterObserver(cluster.members, prefix);
  const client: Holder = new JobProcess(new URL('holder-process.ts', import.meta.url));
  try {
    await observer.nextLeader();
    await client.run({ grant: { endpoints: cluster.endpoints, leases: renewedLeases, ttlSeconds } });
    await pause(Math.min(settleMsMax, 500 * ttlSeconds));
    const lost = await client.run({});
    if (lost > 0) progress(`${lost} of ${renewedLeases} leases were lost before the fault`);
    return lost > 0 && mayGiveUp ? undefined : await measureExpiry(options, observer, client);
  } finally {
    client.end();
    observer.close();
  }
}

async function measureExpiry(
  { fault, ttlSeconds }: ScenarioOptions,
  observer: ClusterObserver,
  client: Holder,
): Promise<readonly ExpiryResult[]> {
  const ttlMs = ttlSeconds * 1_000;
  const aged = fault === 'killed' ? await grantLeases(observer, 'due', ttlSeconds) : [];
  if (aged.length > 0) await pause((agedTtls - freshTtls) * ttlMs);
  const fresh = await grantLeases(observer, 'fresh', ttlSeconds);
  const leaderlessBeforeMs = observer.leaderlessMs;
  const endMs = performance.now() + 4 * ttlMs + extraWaitMs;
  const isGone = ({ key }: Lease): boolean => observer.deletedMs.has(key);
  const isDone = (): boolean => [...aged, ...fresh].every(isGone) || performance.now() > endMs;
  if (fault !== 'stopped') await pause(freshTtls * ttlMs);
  const injection = injectFault(fault, { observer, everyMs: intervalTtls * ttlMs, isDone });
  // An error while applying the fault ends the wait.
  while (!isDone()) await Promise.race([pause(20), injection.then(() => pause(20))]);
  await injection;
  const leaderlessSeconds = (observer.leaderlessMs - leaderlessBeforeMs) / 1_000;
  const renewedLost = await client.run({});
  return [aged, fresh].flatMap((group, index) => {
    if (group.length === 0) return [];
    const results = group.map((lease) => ({ ...lease, deletedMs: observer.deletedMs.get(lease.key) ?? endMs }));
    return {
      fault,
      ttlSeconds,
      isPastHalfTtl: index === 0,
      leaderlessSeconds,
      lateSeconds: results.map(({ deletedMs, receivedMs }) => (deletedMs - receivedMs - ttlMs) / 1_000),
      unexpired: group.filter((lease) => !isGone(lease)).length,
      early: results.filter(({ deletedMs, sentMs }) => deletedMs < sentMs + ttlMs).length,
      renewedLost,
    };
  });
}

async function grantLeases(observer: ClusterObserver, group: string, ttlSeconds: number): Promise<readonly Lease[]> {
  const { connection } = await observer.nextLeader();
  const created: Lease[] = [];
  for (let n = 0; n < leases; n++) {
    const key = `${prefix}${group}/${n}`;
    const sentMs = performance.now();
    const { ID } = await connection.call('leaseGrant', { TTL: BigInt(ttlSeconds) });
    created.push({ key, sentMs, receivedMs: performance.now() });
    await connection.call('put', { key: Buffer.from(key), value: Buffer.from('v'), lease: ID });
  }
  return created;
}
