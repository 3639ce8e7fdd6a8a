/**
 * Scenarios for F16, in virtual time. Two simulated processes with the same clocks stand for the two threads of a
 * client with `maxBlocked`. While the first is paused, a scenario calls it as the blocking code would.
 */
import { Prng } from '../../../src/base/prng.ts';
import { Client } from '../../../src/client/client.ts';
import { type Clock, sleep } from '../../../src/client/clock.ts';
import { LeaseKeeper } from '../../../src/client/lease/thread/keeper.ts';
import type { Port } from '../../../src/client/lease/thread/messages.ts';
import { LeaseOwner } from '../../../src/client/lease/thread/owner.ts';
import { type ClientProcess, TestCluster } from '../../../src/testing/test-cluster.ts';
import { fail } from '../../sim/checks/fail.ts';

/** The messages in one direction. */
class Queue {
  /** While set, messages stay here, as if their sender had been descheduled just before sending them. */
  delayed: unknown[] | undefined;
  /** False while the receiver's event loop is too busy to call its listener. */
  isNotifying = true;
  readonly messages: unknown[] = [];
  listener = () => {};
  readonly receiver: Clock;

  constructor(receiver: Clock) {
    this.receiver = receiver;
  }

  push(message: unknown): void {
    (this.delayed ?? this.messages).push(structuredClone(message));
    if (this.isNotifying) this.receiver.after(0, () => this.listener());
  }
}

function createPort(incoming: Queue, outgoing: Queue): Port<never, unknown> {
  return {
    send: (message) => outgoing.push(message),
    take: () => incoming.messages.splice(0) as never[],
    listen: (listener) => {
      incoming.listener = listener;
    },
  };
}

export interface Threads {
  readonly cluster: TestCluster;
  readonly random: Prng;
  readonly main: ClientProcess;
  readonly worker: ClientProcess;
  readonly client: Client;
  /** A client in another process. */
  readonly rival: Client;
  readonly toMain: Queue;
  readonly toWorker: Queue;
  /** The number of messages that the worker thread has written to its renewal streams. */
  renewals(): number;
  wait(ms: number): Promise<void>;
}

export const maxBlockedMs = 30_000;

export async function withThreads(seed: number, run: (threads: Threads) => Promise<void>): Promise<void> {
  await using cluster = await TestCluster.start({ members: 3, seed });
  const [main, worker] = [cluster.process(), cluster.process()];
  let renewals = 0;
  const connect = (endpoint: string) => {
    const channel = worker.connect(endpoint);
    const stream = channel.stream.bind(channel);
    channel.stream = (...args) => {
      const call = stream(...args);
      const write = call.write.bind(call);
      call.write = (bytes) => ++renewals > 0 && write(bytes);
      return call;
    };
    return channel;
  };
  const clock: Clock = {
    monotonicMs: () => main.clock.monotonicMs(),
    wallMs: () => main.clock.wallMs(),
    random: () => worker.clock.random(),
    after: (ms, callback) => worker.clock.after(ms, callback),
  };
  const client = main.client();
  const [toMain, toWorker] = [new Queue(main.clock), new Queue(worker.clock)];
  new LeaseOwner(client.leaseParts, createPort(toMain, toWorker), maxBlockedMs);
  new LeaseKeeper(
    new Client({ endpoints: cluster.endpoints, clock, connect }).leaseParts,
    createPort(toWorker, toMain),
  );
  const [random, rival] = [new Prng(BigInt(seed), 'threads'), cluster.client()];
  const wait = (ms: number) => sleep(cluster.clock, ms);
  const threads = { cluster, random, main, worker, client, rival, toMain, toWorker, wait, renewals: () => renewals };
  await cluster.until(() => run(threads), { within: '1h' });
}

/** Takes a lock that the rival then waits for. `taken` resolves to the time at which the rival gets it. */
async function contend({ cluster, client, rival, random, wait }: Threads, ttlMs: number) {
  const held = await client.lock('a', { ttl: ttlMs });
  const { signal } = held;
  const taken = rival.lock('a', { timeout: Number.POSITIVE_INFINITY }).then(() => {
    // Each check also updates the others, so the first one varies.
    const isHeld = random.unit() < 0.5 ? !signal.aborted || held.held() : held.held() || !signal.aborted;
    if (isHeld) fail('F16', 'a blocked holder believes that it has a lock that has passed on');
    return cluster.clock.monotonicMs();
  });
  taken.catch(() => {});
  await wait(random.between(0, 2 * ttlMs));
  return { held, signal, taken };
}

/** Blocks of up to `maxBlocked` follow each other with a short break, and one has a leader crash. */
function keepsLocks(seed: number): Promise<void> {
  return withThreads(seed, async (threads) => {
    const { cluster, main, random, wait } = threads;
    const { held, signal } = await contend(threads, 10_000);
    for (let block = 0; block < 3; block++) {
      main.pause();
      const readMs = random.between(0, maxBlockedMs);
      const leader = cluster.leader as number;
      if (block === 1) cluster.clock.after(random.between(0, maxBlockedMs), () => cluster.restart(leader));
      await wait(readMs);
      if (seed % 2 === 0 && signal.aborted) fail('F16', `the lock was lost after a block of ${readMs} ms`);
      await wait(maxBlockedMs - readMs - 1);
      main.resume({ first: random.unit() < 0.5 ? 'timers' : 'messages' });
      await wait(random.between(2, 100));
      if (signal.aborted) fail('F16', `a block within maxBlocked has cost the lock: ${signal.reason.message}`);
    }
    await held.release();
  });
}

/** A holder that hangs loses its lock after `maxBlocked` and a TTL. */
function freesLocks(seed: number): Promise<void> {
  return withThreads(seed, async (threads) => {
    const { cluster, main, wait } = threads;
    const { taken } = await contend(threads, 5_000);
    main.pause();
    const startMs = cluster.clock.monotonicMs();
    const takenMs = await Promise.race([taken, wait(maxBlockedMs + 5_000 + 2_000)]);
    if (takenMs === undefined) fail('F16', 'a lock was renewed for longer than maxBlocked');
    if (takenMs - startMs < maxBlockedMs) fail('F16', 'a lock passed on within maxBlocked');
  });
}

/** The worker thread's responses are slow, and then stop, in the middle of a block. */
function claimsOnlyAcknowledged(seed: number): Promise<void> {
  return withThreads(seed, async (threads) => {
    const { main, worker, random, wait } = threads;
    const { taken } = await contend(threads, 10_000);
    for (const member of [0, 1, 2]) worker.slow(member, random.between(0, 800));
    main.pause();
    await wait(random.between(0, 20_000));
    worker.isolate(random.unit() < 0.5 ? 'both' : 'answers');
    await taken;
  });
}

/** The blocking code gives a lease up, or finds it lost because the worker thread's reports are late. */
function stopsWhenGivenUp(seed: number): Promise<void> {
  return withThreads(seed, async ({ client, main, random, renewals, toMain, toWorker, wait }) => {
    const lease = await client.lease({ ttl: '5s' });
    await wait(random.between(10, 5_000));
    main.pause();
    toWorker.isNotifying = false;
    if (seed % 2 === 0) toMain.delayed = [];
    await wait(random.between(6_000, 12_000));
    if (seed % 2 === 1) await lease.detach();
    if (lease.held()) fail('F16', 'a lease is held without an acknowledged renewal');
    const before = renewals();
    toMain.messages.push(...(toMain.delayed ?? []));
    await wait(4_000);
    if (renewals() > before) fail('F16', 'the worker thread renewed a lease that the client had given up');
    if (lease.held()) fail('F16', 'a lost lease is held again');
  });
}

/** A late report about a lease arrives when its ID has been granted again, with a shorter TTL. */
function ignoresEarlierLease(seed: number): Promise<void> {
  return withThreads(seed, async ({ client, toMain, wait }) => {
    const first = await client.lease({ ttl: '60s', id: 7n });
    toMain.delayed = [];
    await wait(21_000);
    await first.revoke();
    const second = await client.lease({ ttl: '2s', id: 7n });
    if (toMain.delayed.length === 0) fail('F16', 'the worker thread has reported no renewal');
    toMain.messages.push(...toMain.delayed);
    if (second.remaining > 2_000) fail('F16', 'a renewal of an earlier lease with the same ID was counted');
  });
}

export const threadScenarios = {
  'thread-keeps-locks': keepsLocks,
  'thread-frees-locks': freesLocks,
  'thread-claims-only-acknowledged': claimsOnlyAcknowledged,
  'thread-stops-when-given-up': stopsWhenGivenUp,
  'thread-ignores-earlier-lease': ignoresEarlierLease,
};
