/**
 * One client process that keeps many leases: the cost for it and the members, whether that cost is stable, and whether the leases survive
 * the end of the leader that the client uses. Ends with checks.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { metric } from '../../cluster/member-process.ts';
import { EtcdCluster } from '../../test/support/etcd-cluster.ts';
import { flatness, herd, type Sample } from './client-hold-checks.ts';
import { leasesHeld } from './client-hold-members.ts';
import { HoldingClient } from './client-hold-process.ts';
import { etcdToMeasure } from './etcd-program.ts';
import { cpuSeconds, residentMib, writeCalls } from './process-stats.ts';
import { type Check, progress, quantile, type Row } from './row.ts';
import { whileRunning } from './while-running.ts';

export interface ClientHoldOptions {
  readonly leases: number;
  readonly ttlSeconds: number;
  readonly minutes: number;
  readonly members: number;
  /** The protocol for renewals. A real etcd has no batches. */
  readonly streams: 'batch' | 'etcd';
  readonly target: 'leasehold' | 'etcd';
  /** How each lease is kept: a `Lease` with a listener, or a loop over `keepAlive`. */
  readonly api: 'lease' | 'keepAlive';
}

/** Allowed growth of the collected heap, from a third of the time to its end; plus 1 MiB. */
const heapGrowthMax = 1.02;
const sampleMsMax = 30_000;

/** Returns the checks; passes figures to `found`. */
export async function clientHold(options: ClientHoldOptions, found: (row: Row) => void): Promise<readonly Check[]> {
  const { leases, ttlSeconds, members, target } = options;
  progress(`starting ${members} members of ${target}`);
  let client: HoldingClient | undefined;
  const begin = async () => {
    const cluster = await start(target, members);
    const stop = (): Promise<void> => {
      client?.end();
      return cluster.stop();
    };
    return { cluster, stop };
  };
  return whileRunning([begin], async ({ cluster }) => {
    const leader = await leaderOf(cluster);
    client = new HoldingClient({ ...options, endpoints: cluster.endpoints, leader: cluster.endpoints[leader] });
    const how = `${options.api}, ${options.streams} streams, ${members} members of ${target}`;
    const road = `client-hold: ${leases} leases, TTL ${ttlSeconds} s, ${how}`;
    const secondsToMake = await client.made();
    progress(`made ${leases} leases in ${secondsToMake.toFixed(1)} s`);
    const steady = await steadily(client, cluster, options);
    found({ road: `${road}: steady`, figures: { secondsToMake, ...steady.figures } });
    const killed = await killLeader(client, cluster, options);
    found({ road: `${road}: the leader was killed`, figures: killed.figures });
    return [...steady.checks, ...killed.checks];
  });
}

interface Part {
  readonly figures: Readonly<Record<string, number>>;
  readonly checks: readonly Check[];
}

/** Waits one period, so that renewals spread and garbage is collected, and then takes samples for the requested time. */
async function steadily(client: HoldingClient, cluster: Cluster, options: ClientHoldOptions): Promise<Part> {
  const { leases, ttlSeconds, minutes } = options;
  await pause((ttlSeconds * 1_000) / 3);
  const count = Math.max(6, Math.ceil((minutes * 60_000) / sampleMsMax));
  const sampleMs = (minutes * 60_000) / count;
  const samples: Sample[] = [];
  let heapFirstMib = 0;
  let before = await client.counts();
  let mark = marks(client, cluster);
  for (let i = 0; i < count; i++) {
    const writeCallsPerSecond = await medianWrites(client, sampleMs);
    const now = await client.counts();
    const next = marks(client, cluster);
    const seconds = (next.ms - mark.ms) / 1_000;
    const each = (late: number, early: number): number => (late - early) / seconds;
    const sample: Sample = {
      clientCpuPercent: 100 * each(next.clientCpu, mark.clientCpu),
      membersCpuPercent: 100 * each(next.membersCpu, mark.membersCpu),
      clientRssMib: residentMib(client.pid),
      clientHeapMib: now.heapMib,
      renewalsPerSecond: each(now.sent, before.sent),
      answersPerSecond: each(now.answered, before.answered),
      messagesOutPerSecond: each(now.messagesOut, before.messagesOut),
      messagesInPerSecond: each(now.messagesIn, before.messagesIn),
      writeCallsPerSecond,
    };
    samples.push(sample);
    progress(`${Math.round(((i + 1) * sampleMs) / 1_000)} s: ${line(sample)}, lost ${now.lost}`);
    before = now;
    mark = next;
    if (i + 1 !== Math.floor(count / 3)) continue;
    heapFirstMib = await client.collected();
    before = await client.counts();
    mark = marks(client, cluster);
  }
  const heapLastMib = await client.collected();
  const flat = flatness(samples);
  const held = await leasesHeld(cluster.endpoints, await client.ids(), ttlSeconds);
  const { lost, gone, streamsOpened } = await client.counts();
  const expected = leases / (ttlSeconds / 3);
  const rate = flat.figures['renewalsPerSecond'] ?? 0;
  return {
    figures: {
      ...flat.figures,
      heapCollectedMib_first: heapFirstMib,
      heapCollectedMib_last: heapLastMib,
      lost,
      streamsOpened,
      ...held,
    },
    checks: [
      ...flat.checks,
      {
        name: 'the heap is flat',
        ok: heapLastMib <= heapFirstMib * heapGrowthMax + 1,
        seen: heapLastMib - heapFirstMib,
      },
      {
        name: 'renewals per second are those of a period',
        ok: rate < 1.3 * expected && rate > 0.8 * expected,
        seen: rate,
      },
      { name: 'no lease is lost', ok: lost === 0 && gone === 0, seen: lost + gone },
      {
        name: 'members hold every lease',
        ok: held.missing === 0 && held.expired === 0,
        seen: held.missing + held.expired,
      },
    ],
  };
}

/**
 * Write calls in the median second of `spanMs`. Not the mean: a garbage collection causes a thousand writes to an eventfd within one
 * second, and otherwise nearly all writes go to the socket.
 */
async function medianWrites(client: HoldingClient, spanMs: number): Promise<number> {
  const perSecond: number[] = [];
  const endMs = performance.now() + spanMs;
  let before = writeCalls(client.pid);
  let markMs = performance.now();
  while (performance.now() < endMs) {
    await pause(Math.min(1_000, Math.max(1, endMs - performance.now())));
    const now = writeCalls(client.pid);
    const nowMs = performance.now();
    perSecond.push((1_000 * (now - before)) / (nowMs - markMs));
    before = now;
    markMs = nowMs;
  }
  return quantile(Float64Array.from(perSecond).sort(), 0.5);
}

async function killLeader(client: HoldingClient, cluster: Cluster, options: ClientHoldOptions): Promise<Part> {
  const { leases, ttlSeconds } = options;
  const victim = await leaderOf(cluster);
  const before = await client.counts();
  const onLeader = before.streamOn === cluster.endpoints[victim];
  progress(`SIGKILL to ${cluster.endpoints[victim]}, which leads${onLeader ? ' and has the stream' : ''}`);
  await cluster.kill(victim);
  const killTenth = before.tenth;
  // A loss is noticed within one TTL.
  await pause(1_100 * ttlSeconds);
  const tenths = await client.tenths(killTenth);
  const spread = herd(tenths, killTenth, { leases, ttlSeconds });
  for (const second of spread.perSecond) progress(second);
  const after = await client.counts();
  const left = cluster.endpoints.filter((_, i) => i !== victim);
  const held = await leasesHeld(left, await client.ids(), ttlSeconds);
  const lost = after.lost - before.lost;
  const gone = after.gone - before.gone;
  if (lost > 0) progress(`lost: ${JSON.stringify(after.lostReasons)}`);
  return {
    figures: {
      clientWasOnLeader: Number(onLeader),
      lost,
      streamsOpened: after.streamsOpened - before.streamsOpened,
      ...spread.figures,
      ...held,
    },
    checks: [
      { name: 'the client was on the leader', ok: onLeader, seen: Number(onLeader) },
      { name: 'no lease is lost to the kill', ok: lost === 0 && gone === 0, seen: lost + gone },
      {
        name: 'members hold every lease after the kill',
        ok: held.missing === 0 && held.expired === 0,
        seen: held.missing + held.expired,
      },
      ...spread.checks,
    ],
  };
}

/** The part of a cluster that this benchmark needs, leasehold's or etcd's. */
interface Cluster {
  readonly endpoints: readonly string[];
  /** 0 for a member that is not running. */
  pids(): readonly { readonly pid: number }[];
  kill(member: number): Promise<void>;
  stop(): Promise<void>;
}

async function start(target: ClientHoldOptions['target'], members: number): Promise<Cluster> {
  if (target === 'etcd') {
    etcdToMeasure();
    return await EtcdCluster.start([], members);
  }
  const cluster = await ProcessCluster.start({ members, proxied: false });
  try {
    await cluster.ready();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return {
    endpoints: cluster.endpoints,
    pids: () => cluster.members.filter(({ running }) => running),
    kill: async (member) => await cluster.members[member]?.stop('SIGKILL'),
    stop: () => cluster.stop(),
  };
}

async function leaderOf({ endpoints }: Cluster, limitMs = 15_000): Promise<number> {
  const endMs = performance.now() + limitMs;
  while (performance.now() < endMs) {
    for (const [at, endpoint] of endpoints.entries())
      if ((await metric({ endpoint }, 'etcd_server_is_leader')) === 1) return at;
    await pause(25);
  }
  throw new Error(`no leader after ${limitMs} ms`);
}

function marks(client: HoldingClient, cluster: Cluster) {
  return {
    ms: performance.now(),
    clientCpu: cpuSeconds([client]),
    membersCpu: cpuSeconds(cluster.pids()),
  };
}

function line(sample: Sample): string {
  return Object.entries(sample)
    .map(([name, value]) => `${name} ${value.toFixed(1)}`)
    .join(', ');
}
