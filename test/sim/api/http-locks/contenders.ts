/** Three kinds of client that take turns at one lock: over HTTP, through the library, and as Go's mutex does. */
import { type Int, toNumber } from '../../../../src/server/api/wire/int64.ts';
import { Violation } from '../../violation.ts';
import { emptyHistory, validUntilMs } from '../history.ts';
import { Session } from '../session.ts';
import type { Stub } from '../stub.ts';
import { ignoreExpected } from '../unused-locks/contenders.ts';
import type { Beliefs } from './beliefs.ts';
import { HttpLock } from './http-lock.ts';

export interface Contender {
  readonly stub: Stub;
  readonly beliefs: Beliefs;
  readonly stop: AbortSignal;
  count(event: string): void;
}

export const ttlMsMax = 5_000;
const ttlsMs = [2_000, 3_000, ttlMsMax];
const holdsMs = [0, 50, 300, 1_000, 3_000];
const pollMs = 100;
/** Values of etcd's enums. */
const [createTarget, descend, byCreation] = [1, 2, 2];

/** Gives up on calls, so that responses are lost, and repeats the releases of earlier acquisitions. */
export async function contendByHttp(contender: Contender): Promise<void> {
  const { stub, beliefs, stop, count } = contender;
  const { cluster, random } = stub;
  const earlier: HttpLock[] = [];
  for (; !stop.aborted; await cluster.sleep(random.between(0, 500))) {
    if (earlier.length > 0 && random.chance(0.3)) void random.pick(earlier).release();
    const request = { name: beliefs.name, ttlMs: random.pick(ttlsMs), waitMs: random.pick([0, 500, 20_000, 20_000]) };
    const options = random.chance(0.15) ? { timeoutMs: random.pick([2, 5, 20, 1_000]) } : {};
    const sentMs = cluster.nowMs;
    const lock = await HttpLock.acquire(stub, request, options);
    if (typeof lock === 'string') {
      if (lock.includes('the lock is held')) count('HTTP refusals');
      continue;
    }
    if (beliefs.check('HTTP', lock)) count('HTTP holds');
    if (cluster.nowMs - sentMs > request.ttlMs) count('HTTP waits beyond the TTL');
    await holdAndEnd(contender, lock);
    earlier.push(lock);
  }
}

async function holdAndEnd(contender: Contender, lock: HttpLock): Promise<void> {
  const { stub, beliefs, count } = contender;
  const { cluster, random } = stub;
  for (const endMs = cluster.nowMs + random.pick(holdsMs); cluster.nowMs < endMs; await cluster.sleep(pollMs)) {
    if (lock.isRenewalDue && (await renew(contender, lock)) === 'lost') return;
  }
  const ending = random.pick(['release', 'release', 'release', 'stall', 'stall', 'unlock']);
  if (ending === 'release') return await lock.release();
  if (ending === 'stall') {
    // It relies on the lock to the last moment, and renews around the expiry.
    while (lock.held()) await cluster.sleep(10);
    await cluster.sleep(random.between(0, 200));
    if ((await renew(contender, lock)) === 'lost') count('HTTP expiries');
    return await lock.release();
  }
  // An operator's unlock does not wait for the holder, so only its next renewal is checked.
  lock.stopRelying();
  const operator = stub.process.client();
  const unlocked = await operator.unlock(beliefs.name, { token: BigInt(lock.token) }).catch(ignoreExpected);
  if (unlocked?.length === 1) {
    count('HTTP unlocks');
    if ((await lock.renew()) === 'renewed') throw new Violation('L18', `${lock.token} was renewed after its unlock`);
  }
  await operator.close();
}

async function renew({ beliefs }: Contender, lock: HttpLock): Promise<string> {
  const outcome = await lock.renew();
  if (outcome === 'lost' && lock.held()) {
    throw new Violation('L1', `${beliefs.name} was lost before the deadline of the holder with token ${lock.token}`);
  }
  beliefs.check('HTTP', lock);
  return outcome;
}

export async function contendByLibrary({ stub, beliefs, stop, count }: Contender): Promise<void> {
  const { cluster, random } = stub;
  const client = stub.process.client();
  for (; !stop.aborted; await cluster.sleep(random.between(0, 500))) {
    const held = await client.lock(beliefs.name, { ttl: random.pick(ttlsMs), signal: stop }).catch(ignoreExpected);
    if (held === undefined) continue;
    let isReleased = false;
    const holder = { token: Number(held.token), held: () => !isReleased && held.held() };
    if (beliefs.check('the library', holder)) count('library holds');
    await cluster.sleep(random.pick(holdsMs));
    isReleased = true;
    await held.release().catch(ignoreExpected);
  }
}

/** Sends the requests of `concurrency.Mutex`, except that it polls where Go watches. */
export async function contendAsGo({ stub, beliefs, stop, count }: Contender): Promise<void> {
  const { cluster, random } = stub;
  const queue = { key: Buffer.from(`${beliefs.name}/`), rangeEnd: Buffer.from(`${beliefs.name}0`) };
  for (; !stop.aborted; await cluster.sleep(random.between(0, 500))) {
    const session = await Session.grant(stub, emptyHistory(), ttlMsMax / 1_000);
    void session.keepAlive();
    const key = Buffer.from(`${beliefs.name}/${session.record.id}`);
    const { response } = await stub.call<{ header: { revision: Int } }>('txn', {
      compare: [{ key, target: createTarget, createRevision: 0 }],
      success: [{ requestPut: { key, lease: session.id } }],
    });
    if (response !== undefined) {
      const token = toNumber(response.header.revision);
      const older = { ...queue, limit: 1, sortOrder: descend, sortTarget: byCreation, maxCreateRevision: token - 1 };
      while (await exists(stub, older)) await cluster.sleep(pollMs);
      const holder = { token, held: () => cluster.nowMs < validUntilMs(session.record) };
      if ((await exists(stub, { key })) && beliefs.check('Go', holder)) count('Go holds');
      await cluster.sleep(random.pick(holdsMs));
    }
    await session.revoke();
  }
}

async function exists(stub: Stub, range: object): Promise<boolean> {
  const { response } = await stub.callUntilDone<{ kvs: readonly object[] }>('range', range);
  return response?.kvs.length !== 0;
}
