/**
 * A round in which each client has many concurrent callers, so that their calls share batches and their waits share
 * reads and watches. RPCs are lost, delayed and answered in part, and an operator deletes queues. The results are
 * compared with the history of the keys.
 */
import { Prng } from '../../../src/base/prng.ts';
import { Client, type Held, LeaseError, type WatchEvent } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { ownerCount } from './oracle.ts';
import { lateMsMax, UnreliableCalls } from './unreliable-calls.ts';
import { Violation } from './violation.ts';

const names = ['a', 'b'];
const faultsMs = 3_000;
/** The default of 15 s would outlast the round, and hide a key that only expiry removes. */
const ttl = 6_000;

interface Acquisition {
  readonly key: string;
  readonly token: bigint;
  readonly revision: bigint;
}

/** The revision of a put, or whether it may have been applied. */
type PutOutcome = bigint | 'unknown' | 'notApplied';

export async function runBusyRound(seed: bigint) {
  const prng = new Prng(seed, 'busy');
  await using cluster = await TestCluster.start({ members: prng.chance(0.2) ? 3 : 1, seed });
  const { clock } = cluster;
  const fail = (invariant: string, text: string) => new Violation(invariant, clock.monotonicMs(), text);
  const operator = cluster.client();
  await cluster.until(operator.put('start', ''));
  const faults = new UnreliableCalls(prng.fork('faults'), prng.pick([0, 0.02, 0.1, 0.25]));
  const limit = prng.pick([1, 2, 3]);
  const acquisitions: Acquisition[] = [];
  const puts = new Map<string, PutOutcome>();
  const endMs = clock.monotonicMs() + faultsMs;

  const lockOnce = async (client: Client, random: Prng) => {
    const options = { ttl, timeout: random.chance(0.2) ? random.between(1, 300) : undefined };
    const hold = async ({ key, token, revision }: Held) => {
      acquisitions.push({ key: Buffer.from(key).toString(), token, revision });
      if (random.chance(0.7)) await sleep(clock, random.between(1, 60));
    };
    const name = random.pick(names);
    const kind = random.below(12);
    if (kind < 3) await client.lock(name, options, hold);
    else if (kind < 6) await client.readLock(name, options, hold);
    else if (kind < 9) await client.semaphore(name, { ...options, limit }, hold);
    else if (kind < 10) await client.tryLock(name, options, hold);
    else if (kind < 11) await client.tryReadLock(name, options, hold);
    else await client.trySemaphore(name, { ...options, limit }, hold);
  };
  const putOnce = async (client: Client, random: Prng) => {
    const key = `put/${puts.size}`;
    puts.set(key, 'unknown');
    const outcome = await client.put(key, '', { timeout: random.chance(0.2) ? random.between(1, 12) : undefined }).then(
      ({ revision }): PutOutcome => revision,
      (error: LeaseError): PutOutcome => (error.mayHaveApplied ? 'unknown' : 'notApplied'),
    );
    puts.set(key, outcome);
  };
  const run = async (client: Client, random: Prng) => {
    while (clock.monotonicMs() < endMs) {
      // Once in a while, there are more calls than a client sends at once.
      const count = random.chance(0.01) ? 300 : random.between(0, 3);
      const calls = Array.from({ length: count }, () => putOnce(client, random));
      const locks = Array.from({ length: random.between(1, 6) }, () => lockOnce(client, random).catch(ignoreExpected));
      await Promise.all([...calls, ...locks]);
      await sleep(clock, random.pick([1, 1, 50, 400]));
    }
  };
  const operate = async (random: Prng) => {
    while (clock.monotonicMs() < endMs) {
      await sleep(clock, random.between(200, 1_500));
      await operator.delete({ prefix: `${random.pick(names)}/` }, { withLocks: true });
    }
  };

  const clients = Array.from({ length: prng.between(1, 3) }, () => {
    const process = cluster.process();
    const connect = (endpoint: string) => faults.connect(process, endpoint);
    return new Client({ endpoints: cluster.endpoints, clock: process.clock, connect });
  });
  const running = clients.map((client, index) => run(client, prng.fork(`client ${index}`)));
  if (prng.chance(0.5)) running.push(operate(prng.fork('operator')));
  clock.after(faultsMs, () => {
    faults.rate = 0;
  });
  const finished = Promise.all(running);
  await cluster.until(finished, { within: '2m' }).catch((error) => {
    throw error instanceof LeaseError && error.code === 'timeout' ? fail('V9', 'a call did not end') : error;
  });

  if (prng.fork('cancellations').chance(0.1)) {
    // More calls fail than a client has in flight at once, and a later one must still get its turn.
    const client = clients[0] as Client;
    const stop = new AbortController();
    const cancelled = Array.from({ length: 300 }, () => client.put('cancelled', '', { signal: stop.signal }));
    stop.abort();
    await cluster.until(Promise.allSettled(cancelled));
    await cluster.until(client.put('after', '', { timeout: '1m' }), { within: '2m' }).catch((error) => {
      throw fail('V9', `a call failed without a fault: ${error.message}`);
    });
  }

  // The clients stay in use, so that a lease that is reused lives on.
  for (let ms = 0; ms < lateMsMax + ttl + 2_000; ms += 1_500) {
    await cluster.until(Promise.all(clients.map((client, index) => client.lock(`own-${index}`, { ttl }, () => {}))));
    await cluster.advance(1_500);
  }
  for (const name of names) {
    const [left] = (await cluster.until(operator.list({ prefix: `${name}/` }, { withLocks: true }))).items;
    if (left !== undefined) throw fail('V14', `the key ${Buffer.from(left.key)} is still in its queue`);
  }
  const history = await cluster.until(readHistory(operator));
  await cluster.until(Promise.all(clients.map((client) => client.close())));
  checkPuts(puts, history, fail);
  checkAcquisitions(acquisitions, history, fail);
  return { ...faults.counts, acquisitions: acquisitions.length, puts: puts.size };
}

function ignoreExpected(error: unknown): void {
  if (!(error instanceof LeaseError) || error.code === 'internal') throw error;
}

type Fail = (invariant: string, text: string) => Violation;
type Change = Extract<WatchEvent, { type: 'put' | 'delete' }>;
const keyOf = (change: Change) => Buffer.from(change.type === 'put' ? change.kv.key : change.key).toString();

async function readHistory(client: Client): Promise<Change[]> {
  const { revision } = await client.put('end', '');
  const history: Change[] = [];
  for await (const event of client.watch({ prefix: '' }, { from: 1n })) {
    if (event.revision === revision) break;
    history.push(event as Change);
  }
  return history;
}

function checkPuts(puts: ReadonlyMap<string, PutOutcome>, history: readonly Change[], fail: Fail): void {
  const applied = new Map<string, bigint[]>();
  for (const change of history) applied.set(keyOf(change), [...(applied.get(keyOf(change)) ?? []), change.revision]);
  for (const [key, outcome] of puts) {
    const revisions = applied.get(key) ?? [];
    const isRight =
      outcome === 'unknown' ? revisions.length <= 1 : `${revisions}` === `${outcome === 'notApplied' ? '' : outcome}`;
    if (!isRight) throw fail('K7', `the put of ${key} reported ${outcome}, and was applied at [${revisions}]`);
  }
}

/** Each holder must have owned its lock at the revision that it reports, with a key and a token of its own. */
function checkAcquisitions(acquisitions: readonly Acquisition[], history: readonly Change[], fail: Fail): void {
  if (new Set(acquisitions.map(({ token }) => token)).size < acquisitions.length) throw fail('F1', 'a token repeats');
  if (new Set(acquisitions.map(({ key }) => key)).size < acquisitions.length) throw fail('F10', 'a key was reused');
  /** Create revisions, oldest first. */
  const keys = new Map<string, bigint>();
  let next = 0;
  for (const { key, token, revision } of acquisitions.toSorted((a, b) => Number(a.revision - b.revision))) {
    for (let change = history[next]; change !== undefined && change.revision <= revision; change = history[++next]) {
      if (change.type === 'delete') keys.delete(keyOf(change));
      else keys.set(keyOf(change), change.kv.createRevision);
    }
    const queue = [...keys.keys()].filter((each) => each.startsWith(key.slice(0, 2)));
    if (keys.get(key) === token && queue.slice(0, ownerCount(queue)).includes(key)) continue;
    const invariant = key.includes('shared:') ? 'F9' : key.includes('limit:') ? 'F8' : 'F3';
    throw fail(invariant, `${key} was admitted at revision ${revision}, when the queue was [${queue}]`);
  }
}
