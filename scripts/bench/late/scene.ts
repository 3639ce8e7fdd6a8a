/**
 * One cluster, one TTL, one fault: measures how late leases without renewal end, beside others that a client keeps. A lease is late if it
 * ends more than its TTL after its grant was *answered*; it would be early within its TTL of the *sending*.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Target as Cluster } from '../../../test/support/etcd-cluster.ts';
import type { Answer } from '../load/ask.ts';
import { JobProcess } from '../load/load.ts';
import { grantedId, paths, requests } from '../load/messages.ts';
import type { Target } from '../options.ts';
import { progress } from '../report.ts';
import { onFresh } from './clusters.ts';
import type { HolderJob } from './holder-process.ts';
import { hurt, type Met, type Trouble } from './troubles.ts';
import { Witness } from './witness.ts';

type Holder = JobProcess<HolderJob, number>;

export interface SceneOptions {
  readonly target: Target;
  readonly trouble: Trouble;
  readonly ttlSeconds: number;
  /** Number of leases that a client renews throughout. */
  readonly kept: number;
}

export interface Ended extends Met {
  /** One value per lease. A lease that still exists counts as if it had ended when the wait did. */
  readonly lateSeconds: readonly number[];
  readonly stillThere: number;
  readonly early: number;
  readonly keptLost: number;
}

/** Per group. */
const leases = 10;
const prefix = 'bench/late/';
/** Maximum wait after the end of the TTL, plus three TTLs. */
const patienceMs = 30_000;
/** Age of the leases at the first fault, in TTLs, and time between two faults: all happen within a lease's life. */
const freshAge = 0.2;
const dueAge = 0.55;
const everyTtls = 0.2;
const triesMax = 3;
/** Maximum time until renewals of new leases are steady. */
const settleMsMax = 3_000;

interface Lease {
  readonly key: string;
  readonly sentMs: number;
  readonly answeredMs: number;
}

/** Runs one group of leases; two if their age matters. */
export async function scene(options: SceneOptions): Promise<readonly Ended[]> {
  for (let tries = 1; ; tries++) {
    // On leasehold, leases lost during preparation count. An etcd that cannot hold them gets another attempt.
    const mayGiveUp = options.target === 'etcd' && tries < triesMax;
    const ended = await onFresh(options.target, (cluster) => attempt(options, cluster, mayGiveUp));
    if (ended !== undefined) return ended;
  }
}

/** Undefined if it gives up because leases were lost before the first fault. */
async function attempt(
  options: SceneOptions,
  cluster: Cluster,
  mayGiveUp: boolean,
): Promise<readonly Ended[] | undefined> {
  const { ttlSeconds, kept } = options;
  const witness = new Witness(cluster.endpoints, prefix);
  const client: Holder = new JobProcess(new URL('holder-process.ts', import.meta.url));
  try {
    await witness.nextLeader();
    await client.run({ grant: { endpoints: cluster.endpoints, leases: kept, ttlSeconds } });
    await pause(Math.min(settleMsMax, 500 * ttlSeconds));
    const lost = await client.run({});
    if (lost > 0) progress(`${lost} of ${kept} leases were lost before the fault`);
    return lost > 0 && mayGiveUp ? undefined : await play(options, cluster, witness, client);
  } finally {
    client.end();
    witness.close();
  }
}

async function play(
  { trouble, ttlSeconds }: SceneOptions,
  cluster: Cluster,
  witness: Witness,
  client: Holder,
): Promise<readonly Ended[]> {
  const ttlMs = ttlSeconds * 1_000;
  const due = trouble === 'killed' ? await granted(witness, 'due', ttlSeconds) : [];
  if (due.length > 0) await pause((dueAge - freshAge) * ttlMs);
  const fresh = await granted(witness, 'fresh', ttlSeconds);
  const unledBeforeMs = witness.unledMs;
  const endMs = performance.now() + 4 * ttlMs + patienceMs;
  const isGone = ({ key }: Lease): boolean => witness.goneMs.has(key);
  const isOver = (): boolean => [...due, ...fresh].every(isGone) || performance.now() > endMs;
  if (trouble !== 'stopped') await pause(freshAge * ttlMs);
  const hurting = hurt(trouble, { cluster, witness, everyMs: everyTtls * ttlMs, isOver });
  // An error while applying the fault ends the wait.
  while (!isOver()) await Promise.race([pause(20), hurting.then(() => pause(20))]);
  await hurting;
  const unledSeconds = (witness.unledMs - unledBeforeMs) / 1_000;
  const keptLost = await client.run({});
  return [due, fresh].flatMap((group, at) => {
    if (group.length === 0) return [];
    const ended = group.map((lease) => ({ ...lease, goneMs: witness.goneMs.get(lease.key) ?? endMs }));
    return {
      trouble,
      ttlSeconds,
      wasDue: at === 0,
      unledSeconds,
      lateSeconds: ended.map(({ goneMs, answeredMs }) => (goneMs - answeredMs - ttlMs) / 1_000),
      stillThere: group.filter((lease) => !isGone(lease)).length,
      early: ended.filter(({ goneMs, sentMs }) => goneMs < sentMs + ttlMs).length,
      keptLost,
    };
  });
}

async function granted(witness: Witness, group: string, ttlSeconds: number): Promise<readonly Lease[]> {
  const leader = await witness.nextLeader();
  const must = async (path: string, framed: Buffer): Promise<Answer> => {
    const answer = await witness.ask(leader, path, framed);
    if (answer.code !== 0) throw new Error(`${path}: ${answer.code} ${answer.text}`);
    return answer;
  };
  const made: Lease[] = [];
  for (let n = 0; n < leases; n++) {
    const key = `${prefix}${group}/${n}`;
    const sentMs = performance.now();
    const { message, nowMs } = await must(paths.grant, requests.grant(ttlSeconds));
    const id = grantedId(message, 0, message.length);
    if (id === undefined) throw new Error('a grant was answered without an id');
    await must(paths.put, requests.put(Buffer.from(key), Buffer.from('v'), id));
    made.push({ key, sentMs, answeredMs: nowMs });
  }
  return made;
}
