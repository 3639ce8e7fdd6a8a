/**
 * Ends a lock, a term, a job run or a partition in a test cluster in a chosen way, and runs `leasectl why` on it. The
 * caller therefore knows the real cause.
 */
import { Prng } from '../../../../src/base/prng.ts';
import type { Client, LockHolder } from '../../../../src/client/client.ts';
import { sampleIntervalMs } from '../../../../src/server/api/lock/hold-timer.ts';
import type { ConnectionEnd } from '../../../../src/testing/connection.ts';
import type { TestMember } from '../../../../src/testing/member.ts';
import { type ClientProcess, TestCluster } from '../../../../src/testing/test-cluster.ts';
import { type Context, localRead } from '../../../../src/tools/cli/context.ts';
import { FlagValues } from '../../../../src/tools/cli/global-flags.ts';
import { openWhySources } from '../../../../src/tools/cli/why-sources.ts';
import { explain } from '../../../../src/tools/diagnosis/explain.ts';
import type { Row } from '../../../../src/tools/diagnosis/rows.ts';

/** Runs the queries of `leasectl why` from a process of its own. */
export async function why(cluster: TestCluster, name: string, namespace = ''): Promise<readonly Row[]> {
  const process = cluster.process();
  const client = process.client({ timeout: '2s' });
  const context: Pick<Context, 'client' | 'call' | 'readFrom' | 'endpoints' | 'values'> = {
    values: new FlagValues([], new Map(), {}),
    client: async () => client,
    endpoints: async () => cluster.endpoints,
    call: (method, request, plan) =>
      client.clientContext.calls.call(method, request, typeof plan === 'string' ? { kind: plan } : plan),
    readFrom: (endpoint, method, request) =>
      process.client({ endpoints: [endpoint], timeout: '4s' }).clientContext.calls.call(method, request, localRead),
  };
  return await cluster.until(
    async () => (await explain(name, await openWhySources(context as Context, namespace))).rows,
  );
}

/** Starts a cluster whose members time revisions and ping the clients of expired leases. They have no TCP state. */
export async function startCluster(seed: number): Promise<TestCluster> {
  let members: readonly TestMember[] = [];
  const cluster = await TestCluster.start({ seed, look: (all) => (members = all) });
  for (const member of members) {
    const openCall = member.openCall.bind(member);
    const connections = new Map<ConnectionEnd, object>();
    member.openCall = (clientEnd, ...rest) => {
      const connection = connections.getOrInsertComputed(clientEnd, () => observe(clientEnd));
      return Object.assign(openCall(clientEnd, ...rest), { connection });
    };
  }
  const poll = (): void => {
    for (const { host, local } of members) if (local !== undefined) host.receive(() => local.lostLeases.poll());
    cluster.clock.after(200, poll, 'background');
  };
  const sample = (): void => {
    for (const { host, local } of members) if (local !== undefined) host.receive(() => void local.holdTimer.sample());
    cluster.clock.after(sampleIntervalMs, sample, 'background');
  };
  poll();
  sample();
  return cluster;
}

/** Returns what a member's transport knows about a connection. */
function observe(clientEnd: ConnectionEnd): object {
  const end = clientEnd.other as ConnectionEnd;
  const liveness = {
    lastReceivedMs: end.host.monotonicMs(),
    get closedAtMs() {
      return end.up ? undefined : end.host.monotonicMs();
    },
    ping: () => end.send(() => clientEnd.send(() => {})),
  };
  const send = clientEnd.send.bind(clientEnd);
  clientEnd.send = (deliver) =>
    send(() => {
      liveness.lastReceivedMs = end.host.monotonicMs();
      deliver();
    });
  return { liveness };
}

interface Scene {
  readonly cluster: TestCluster;
  readonly random: Prng;
  readonly ttlMs: number;
  readonly process: ClientProcess;
  readonly client: Client;
  readonly operator: Client;
  readonly lock: string;
  readonly holder: LockHolder;
  /** Aborts when the holder notices the end. */
  readonly signal: AbortSignal;
  /** Ends the holder's callback. */
  finish(): void;
  /** Lets this many TTLs pass, chosen from the range. */
  wait(ttlsMin: number, ttlsMax: number): Promise<void>;
}

type Work = (context: { readonly signal: AbortSignal }) => Promise<void>;

interface Subject {
  readonly lock: string;
  /** The argument of `why`, if it is not the lock. */
  readonly name?: string;
  hold(client: Client, options: { readonly ttl: number; readonly maxHold?: number }, work: Work): Promise<unknown>;
}

export const subjects = {
  lock: { lock: 'a', hold: (client, options, work) => client.lock('a', options, work) },
  session: {
    lock: 'a',
    async hold(client, { ttl, ...options }, work) {
      await using session = await client.session({ ttl });
      await client.lock('a', { session, ...options }, work);
    },
  },
  election: {
    lock: 'a',
    async hold(client, options, work) {
      for await (const term of client.election('a', options).campaign('me')) return await work(term);
    },
  },
  job: {
    lock: 'once:a',
    name: 'a',
    hold: (client, options, work) => client.once('a', { ...options, occurrence: 'first' }, work),
  },
  partition: {
    lock: 'partitions:a/1/0',
    async hold(client, options, work) {
      const done = Promise.withResolvers<void>();
      const run: Work = (context) => work(context).then(done.resolve);
      await using _partitions = await client.partitions('a', { ...options, count: 1, onError() {} }, run);
      await done.promise;
    },
  },
} satisfies Record<string, Subject>;

/** Stops two members for a while. */
async function loseQuorum(scene: Scene, stop: 'kill' | 'pause' | 'isolate', ttlsMin = 0.7): Promise<void> {
  const { cluster, random } = scene;
  const first = random.between(0, 2);
  const stopped = [first, (first + 1) % 3];
  for (const index of stopped) cluster[stop](index);
  await scene.wait(ttlsMin, 3);
  if (stop === 'isolate') return cluster.heal();
  for (const index of stopped) cluster[stop === 'kill' ? 'restart' : 'resume'](index);
}

/** The ways in which a hold ends. */
export const endings = {
  release: async ({ finish }) => finish(),
  revokeOwn: ({ cluster, client, holder }) => cluster.until(client.revoke(holder.lease)),
  closeClient: ({ cluster, client }) => cluster.until(client.close()),
  crash: async ({ process }) => process.kill(),
  async pause({ process, wait }) {
    process.pause();
    await wait(0.7, 3);
    process.resume();
  },
  async cutOff({ process, random, wait }) {
    process.isolate(random.pick(['both', 'requests', 'answers'] as const));
    await wait(0.7, 3);
    process.heal();
  },
  killMajority: (scene) => loseQuorum(scene, 'kill'),
  pauseMajority: (scene) => loseQuorum(scene, 'pause'),
  splitCluster: (scene) => loseQuorum(scene, 'isolate'),
  async killAll({ cluster, wait }) {
    for (const index of [0, 1, 2]) cluster.kill(index);
    await wait(0.7, 3);
    for (const index of [0, 1, 2]) cluster.restart(index);
  },
  /** The holder cannot clean up after the outage, so that its lease expires. */
  async outageThenExit(scene) {
    scene.signal.addEventListener('abort', () => scene.process.kill());
    await loseQuorum(scene, scene.random.pick(['kill', 'pause', 'isolate'] as const));
  },
  /** The holder reaches only one member, which fails. */
  async loseOnlyMember({ cluster, process, random, wait }) {
    const only = random.between(0, 2);
    for (const index of [0, 1, 2]) if (index !== only) process.cut(index);
    await wait(1, 1);
    cluster[random.pick(['kill', 'pause', 'isolate'] as const)](only);
    await wait(2, 3);
    cluster.heal();
    cluster.restart(only);
  },
  revoke: ({ cluster, operator, holder }) => cluster.until(operator.revoke(holder.lease)),
  unlock: async ({ cluster, operator, lock }) => void (await cluster.until(operator.unlock(lock))),
  delete: async ({ cluster, operator, holder }) => void (await cluster.until(operator.delete(holder.key))),
  maxHold: ({ wait }) => wait(2, 2),
} satisfies Record<string, (scene: Scene) => Promise<void>>;

/** The endings that the members cause. */
export const memberFaults: readonly Case['ending'][] = [
  'killMajority',
  'pauseMajority',
  'splitCluster',
  'killAll',
  'outageThenExit',
  'loseOnlyMember',
];

/** Faults that a healthy holder survives. They happen around the ending, and may erase the members' records. */
const distractions: readonly ((cluster: TestCluster, member: number) => unknown)[] = [
  (cluster, member) => cluster.restart(member),
  (cluster, member) => cluster.kill(member),
  (cluster, member) => cluster.isolate(member),
  (cluster, member) => cluster.pause(member),
];

export interface Case {
  readonly subject: keyof typeof subjects;
  readonly ending: keyof typeof endings;
  readonly seed: number;
  readonly ttlMs: number;
  /** Adds a fault of one member, before or after the ending. */
  readonly isDistracted: boolean;
}

/** Returns the rows about the holder, or undefined if it has survived. */
export async function explainEnding({
  subject,
  ending,
  seed,
  ttlMs,
  isDistracted,
}: Case): Promise<readonly Row[] | undefined> {
  await using cluster = await startCluster(seed);
  const random = new Prng(BigInt(seed), `${subject} ${ending}`);
  const wait = (ttlsMin: number, ttlsMax: number): Promise<void> =>
    cluster.advance(random.between(Math.round(ttlsMin * ttlMs), Math.round(ttlsMax * ttlMs)));
  const process = cluster.process();
  const client = process.client({ endpoints: cluster.endpoints.map((_, at, all) => all[(at + seed) % 3] as string) });
  const sick = random.between(0, 2);
  const operator = cluster.process().client({ timeout: '30s', endpoints: cluster.endpoints.toSpliced(sick, 1) });
  const { lock, hold, name = lock }: Subject = subjects[subject];
  const [acquired, finished] = [Promise.withResolvers<AbortSignal>(), Promise.withResolvers<void>()];
  hold(client, { ttl: ttlMs, ...(ending === 'maxHold' && { maxHold: 2 * ttlMs }) }, async ({ signal }) => {
    acquired.resolve(signal);
    signal.addEventListener('abort', () => finished.resolve());
    await finished.promise;
  }).catch(() => {});
  const signal = await cluster.until(acquired.promise);
  const holder = (await cluster.until(Array.fromAsync(operator.scanLocks())))[0]?.holders[0] as LockHolder;
  await wait(0, 1);
  const distract = (): unknown => isDistracted && random.pick(distractions)(cluster, sick);
  const isDistractedFirst = !memberFaults.includes(ending) && random.chance(0.5);
  if (isDistractedFirst) distract();
  await wait(0, 0.1);
  // The operator's deletion is not retried if the leader changes meanwhile.
  if (ending === 'delete') await cluster.until(operator.count({ prefix: lock }, { withLocks: true }));
  await endings[ending]({
    cluster,
    random,
    ttlMs,
    process,
    client,
    operator,
    lock,
    holder,
    signal,
    finish: finished.resolve,
    wait,
  });
  await cluster.untilLeader();
  await wait(0.1, 1.5);
  if (!isDistractedFirst) distract();
  await wait(2.5, 2.5);
  const rows = await why(cluster, name);
  const start = rows.findIndex(([label]) => label === Buffer.from(holder.key).toString());
  if (start < 0) throw new Error(`the holder is missing:\n${rows.join('\n')}`);
  if (rows[start]?.[1].startsWith('holds it')) return undefined;
  const end = rows.findIndex(([label], at) => at > start && !label.startsWith(' '));
  return [...rows.filter(([label]) => label === '  run'), ...rows.slice(start, end < 0 ? undefined : end)];
}
