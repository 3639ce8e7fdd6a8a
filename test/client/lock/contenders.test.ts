/**
 * Many clients contend for one lock while three real members are killed in turn. Checks mutual exclusion, increasing
 * tokens, no lost updates and no leftover keys.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Client, LeaseError, type Term } from '../../../src/client/client.ts';
import { LockFixture } from './fixture.ts';

const clientCount = 6;
const contendersPerClient = 4;
const attemptsMax = 200;

let fixture: LockFixture;
beforeAll(async () => {
  fixture = await LockFixture.start(3);
}, 90_000);
afterAll(() => fixture.stop());

/** Whether an error is expected while members are being killed. */
function isTransient(error: unknown): boolean {
  return error instanceof LeaseError && (error.retryable || error.code === 'lease_lost' || error.code === 'not_held');
}

/** Waits for several acquisitions after each kill. */
async function killEachInTurn(acquisitions: readonly bigint[]): Promise<void> {
  for (let member = 0; member < 3; member++) {
    await fixture.target.kill(member);
    await fixture.target.restart(member);
    const before = acquisitions.length;
    await expect.poll(() => acquisitions.length, { timeout: 30_000 }).toBeGreaterThan(before + 2);
  }
}

/** Retries `step` after transient errors until it succeeds. */
async function retry(step: () => Promise<boolean>): Promise<void> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    try {
      if (await step()) return;
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
  }
  throw new Error(`failed after ${attemptsMax} attempts`);
}

test('a lock has one holder at a time', async () => {
  const tokens: bigint[] = [];
  let holderCount = 0;
  let written = 0;
  let stopped = false;
  const contend = async (client: Client): Promise<void> => {
    do {
      await retry(async () => {
        await client.lock('contended', { ttl: '15s' }, async (held) => {
          expect(++holderCount).toBe(1);
          try {
            tokens.push(held.token);
            const before = Number((await client.get('written'))?.text ?? 0);
            // A write whose response was lost may have been applied, and is then visible to later holders.
            if (!held.held()) return;
            const put = await client
              .txn()
              .if(held.guard)
              .then((op) => op.put('written', String(before + 1)))
              .commit();
            if (put.succeeded) written++;
            else expect(held.held()).toBe(false);
          } finally {
            holderCount--;
          }
        });
        return true;
      });
    } while (!stopped);
  };
  const clients = Array.from({ length: clientCount }, () => fixture.client());
  const work = clients.flatMap((client) => Array.from({ length: contendersPerClient }, () => contend(client)));
  await killEachInTurn(tokens);
  stopped = true;
  await Promise.all(work);
  expect(tokens.length).toBeGreaterThan(8);
  expect(tokens).toEqual([...tokens].sort((a, b) => Number(a - b)));
  expect(new Set(tokens).size).toBe(tokens.length);
  const counted = Number((await (clients[0] as Client).get('written'))?.text);
  expect(counted).toBeGreaterThanOrEqual(written);
  expect(counted).toBeLessThanOrEqual(tokens.length);
  await fixture.waitForQueue('contended', 0);
  await fixture.closeClients();
}, 180_000);

test('an election has one leader at a time, and an observer sees each token', async () => {
  const tokens: bigint[] = [];
  const observed: bigint[] = [];
  const stop = new AbortController();
  const stopObserving = new AbortController();
  let leaderCount = 0;
  const lead = async (client: Client, name: string): Promise<void> => {
    const work = async (term: Term): Promise<void> => {
      expect(++leaderCount).toBe(1);
      tokens.push(term.token);
      await term.proclaim(`${name} works`).catch((error: unknown) => expect(isTransient(error)).toBe(true));
      leaderCount--;
    };
    for await (const term of client.election('seat', { ttl: '15s' }).campaign(name, { signal: stop.signal })) {
      await work(term);
    }
  };
  const observe = async (): Promise<void> => {
    for await (const leader of fixture.client().election('seat').observe({ signal: stopObserving.signal })) {
      if (leader !== undefined && leader.token !== observed.at(-1)) observed.push(leader.token);
    }
  };
  const observing = observe();
  const clients = Array.from({ length: clientCount }, () => fixture.client());
  const work = clients.map((client, i) => lead(client, `c${i}`));
  await killEachInTurn(tokens);
  stop.abort();
  await Promise.all(work);
  await fixture.waitForQueue('seat', 0);
  expect(tokens.length).toBeGreaterThan(8);
  expect(tokens).toEqual([...tokens].sort((a, b) => Number(a - b)));
  await expect.poll(() => observed.includes(tokens.at(-1) ?? 0n)).toBe(true);
  stopObserving.abort();
  await observing;
  expect(observed).toEqual([...observed].sort((a, b) => Number(a - b)));
  const first = observed[0] ?? 0n;
  expect(tokens.filter((token) => token >= first && !observed.includes(token))).toEqual([]);
}, 180_000);
