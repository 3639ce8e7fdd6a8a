/** Tests campaigns, proclamations, observers and cancellation. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { Client, Leader, Term } from '../../../src/client/client.ts';
import { hang, intercept, LockFixture, latch, lostResponse, txnPath } from './fixture.ts';

let fixture: LockFixture;
beforeAll(async () => {
  fixture = await LockFixture.start();
});
afterEach(() => fixture.closeClients());
afterAll(() => fixture.stop());

/** Describes the next leader that an observer yields. */
async function nextLeader(observer: AsyncIterator<Leader | undefined, void>): Promise<string> {
  const { value, done } = await observer.next();
  if (done === true) return 'ended';
  return value === undefined ? 'no leader' : `${(value as Leader).text} ${(value as Leader).token}`;
}

async function nextTerm(campaign: AsyncIterator<Term, void>): Promise<Term> {
  const { value } = await campaign.next();
  if (value === undefined) throw new Error('no term');
  return value;
}

describe('a campaign', () => {
  test('leads once per iteration, resigns after it, and ends on break', async () => {
    const election = fixture.client().election('loop', { ttl: '10s' });
    const before = await fixture.leases();
    const tokens: bigint[] = [];
    for await (const term of election.campaign('me')) {
      const [key, ...more] = await fixture.keys('loop');
      expect(more).toEqual([]);
      expect(key).toMatchObject({ value: 'me', createRevision: Number(term.token) });
      expect(term.held()).toBe(true);
      tokens.push(term.token);
      if (tokens.length === 3) break;
    }
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => Number(a - b)));
    expect(await fixture.keys('loop')).toEqual([]);
    await fixture.expectNoNewLeases(before);
  });

  test('passes leadership in order, and an ended term can change nothing', async () => {
    const [one, two] = [fixture.client(), fixture.client()].map((client) => client.election('handover'));
    const first = one?.campaign('one') as ReturnType<NonNullable<typeof one>['campaign']>;
    const second = two?.campaign('two') as typeof first;
    const term = await nextTerm(first);
    const waiting = nextTerm(second);
    await fixture.waitForQueue('handover', 2);
    expect(await one?.leader()).toMatchObject({ text: 'one', token: term.token });
    await term.resign();
    expect(term.held()).toBe(false);
    expect(term.signal.reason).toMatchObject({ code: 'not_held' });
    await expect(term.proclaim('late')).rejects.toMatchObject({ code: 'not_held' });
    const next = await waiting;
    expect(next.token).toBeGreaterThan(term.token);
    expect(await one?.leader()).toMatchObject({ text: 'two', token: next.token });
    await first.close();
    await second.close();
    expect(await two?.leader()).toBeUndefined();
    expect(await fixture.keys('handover')).toEqual([]);
  });

  test('replaces a lost implicit session, but ends with a lost explicit one', async () => {
    const client = fixture.client();
    const campaign = client.election('lost').campaign('me');
    const before = await fixture.leases();
    const term = await nextTerm(campaign);
    for (const id of await fixture.leasesSince(before)) await fixture.client().revoke(id);
    await expect.poll(() => term.signal.aborted).toBe(true);
    const again = await nextTerm(campaign);
    expect(again.token).toBeGreaterThan(term.token);
    await campaign.close();
    const session = await client.session();
    const sessionCampaign = client.election('lost', { session }).campaign('me');
    await nextTerm(sessionCampaign);
    await session.close();
    await expect(sessionCampaign.next()).rejects.toMatchObject({ code: 'lease_lost' });
    expect(await sessionCampaign.next()).toEqual({ value: undefined, done: true });
  });

  test('aborts the term and ends without an error when its signal aborts', async () => {
    const stop = new AbortController();
    let received: unknown;
    for await (const term of fixture.client().election('stop').campaign('me', { signal: stop.signal })) {
      expect(term.signal.aborted).toBe(false);
      stop.abort('enough');
      received = term.signal.reason;
      expect(term.held()).toBe(true);
    }
    expect(received).toBe('enough');
    expect(await fixture.keys('stop')).toEqual([]);
  });

  test('leaves no candidate when cancelled or closed while waiting', async () => {
    const incumbent = fixture.client().election('wait').campaign('gate');
    await nextTerm(incumbent);
    const stop = new AbortController();
    const cancelled = fixture.client().election('wait').campaign('a', { signal: stop.signal }).next();
    const abandoned = fixture.client().election('wait').campaign('b');
    const pending = abandoned.next();
    await fixture.waitForQueue('wait', 3);
    stop.abort();
    expect(await cancelled).toEqual({ value: undefined, done: true });
    await abandoned.close();
    expect(await pending).toEqual({ value: undefined, done: true });
    await fixture.waitForQueue('wait', 1);
    await incumbent.close();
    const none = fixture.client().election('wait').campaign('c', { signal: AbortSignal.abort() });
    expect(await none.next()).toEqual({ value: undefined, done: true });
  });

  test('leaves no candidate when cancelled while its key is being put', async () => {
    const requested = latch();
    let txns = 0;
    const client = fixture.client({
      connect: intercept((path, forward, options) => {
        if (path !== txnPath || ++txns !== 1) return undefined;
        void forward().then(requested.open, requested.open);
        return hang(options);
      }),
    });
    const stop = new AbortController();
    const campaign = client.election('unsure').campaign('me', { signal: stop.signal });
    const pending = campaign.next();
    await requested.opened;
    expect(await fixture.keys('unsure')).toHaveLength(1);
    stop.abort();
    expect(await pending).toEqual({ value: undefined, done: true });
    await fixture.waitForQueue('unsure', 0);
  });

  test('survives an unreachable cluster', async () => {
    let failures = 4;
    const client = fixture.client({
      timeout: 100,
      connect: intercept((path) => (path === txnPath && failures-- > 0 ? Promise.reject(lostResponse()) : undefined)),
    });
    const campaign = client.election('away').campaign('me');
    expect((await nextTerm(campaign)).held()).toBe(true);
    await campaign.close();
    await fixture.waitForQueue('away', 0);
  });

  test('ends with the client, and rejects an empty name', async () => {
    const client = fixture.client();
    const incumbent = fixture.client().election('shut').campaign('gate');
    await nextTerm(incumbent);
    const pending = client.election('shut').campaign('me').next();
    pending.catch(() => {});
    await fixture.waitForQueue('shut', 2);
    await client.close();
    await expect(pending).rejects.toMatchObject({ code: 'closed' });
    expect(() => client.election('')).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
    await incumbent.close();
  });
});

describe('a leader', () => {
  test('proclaims values in order and keeps its guard valid', async () => {
    const client = fixture.client();
    const campaign = client.election('proclaim').campaign('a');
    const term = await nextTerm(campaign);
    await Promise.all(['b', 'c', 'd'].map((value) => term.proclaim(value)));
    expect(await client.election('proclaim').leader()).toMatchObject({ text: 'd', token: term.token });
    expect((await client.txn().if(term.guard).commit()).succeeded).toBe(true);
    await fixture.call('KV/DeleteRange', { key: term.key });
    await expect(term.proclaim('e')).rejects.toMatchObject({ code: 'not_held' });
    await expect.poll(() => term.signal.aborted).toBe(true);
    expect(await fixture.keys('proclaim')).toEqual([]);
    await campaign.close();
  });

  test('proclaims once despite a lost response or a delayed attempt', async () => {
    const late = latch();
    let txns = 0;
    let lateResponse: Promise<unknown> = Promise.resolve();
    const client = fixture.client({
      connect: intercept((path, forward) => {
        if (path !== txnPath) return undefined;
        txns++;
        if (txns === 2) return forward().then(() => Promise.reject(lostResponse()));
        if (txns !== 4) return undefined;
        lateResponse = late.opened.then(() => forward());
        return Promise.reject(lostResponse());
      }),
    });
    const campaign = client.election('once').campaign('a');
    const term = await nextTerm(campaign);
    await term.proclaim('b');
    await term.proclaim('c');
    await term.proclaim('d');
    late.open();
    await lateResponse;
    expect(await client.election('once').leader()).toMatchObject({ text: 'd' });
    await campaign.close();
  });
});

describe('an observer', () => {
  test('sees each leader, each value and the absence of a leader', async () => {
    const client = fixture.client();
    const observer = fixture.client().election('see').observe();
    expect(await nextLeader(observer)).toBe('no leader');
    const campaign = client.election('see').campaign('a');
    const first = await nextTerm(campaign);
    expect(await nextLeader(observer)).toBe(`a ${first.token}`);
    await first.proclaim('b');
    await first.proclaim('c');
    expect(await nextLeader(observer)).toBe(`b ${first.token}`);
    expect(await nextLeader(observer)).toBe(`c ${first.token}`);
    await first.resign();
    const second = await nextTerm(campaign);
    expect(await nextLeader(observer)).toBe('no leader');
    expect(await nextLeader(observer)).toBe(`a ${second.token}`);
    const late = fixture.client().election('see').observe();
    expect(await nextLeader(late)).toBe(`a ${second.token}`);
    await campaign.close();
    expect(await nextLeader(late)).toBe('no leader');
    await Promise.all([observer.close(), late.close()]);
    expect(await nextLeader(observer)).toBe('ended');
  });

  test('ignores waiting candidates and misses no short term', async () => {
    const observer = fixture.client().election('many').observe();
    expect(await nextLeader(observer)).toBe('no leader');
    const incumbent = fixture.client().election('many').campaign('gate');
    const tokens = [(await nextTerm(incumbent)).token];
    const rest = [fixture.client(), fixture.client()].flatMap((client) => [0, 1, 2].map((i) => lead(client, `v${i}`)));
    await fixture.waitForQueue('many', 7);
    await incumbent.close();
    tokens.push(...(await Promise.all(rest)));
    const received: string[] = [];
    while (!['no leader', 'ended'].includes(received.at(-1) ?? '')) received.push(await nextLeader(observer));
    expect(received.slice(0, -1).map((text) => BigInt(text.split(' ')[1] ?? 0))).toEqual(
      tokens.sort((a, b) => Number(a - b)),
    );
    await observer.close();
  });

  async function lead(client: Client, value: string): Promise<bigint> {
    for await (const term of client.election('many').campaign(value)) return term.token;
    return 0n;
  }

  test('ends when its signal aborts or the client closes', async () => {
    const stop = new AbortController();
    const client = fixture.client();
    const observer = client.election('end').observe({ signal: stop.signal });
    expect(await nextLeader(observer)).toBe('no leader');
    const pending = nextLeader(observer);
    stop.abort();
    expect(await pending).toBe('ended');
    const other = client.election('end').observe();
    expect(await nextLeader(other)).toBe('no leader');
    const waiting = other.next();
    waiting.catch(() => {});
    await client.close();
    await expect(waiting).rejects.toMatchObject({ code: 'closed' });
  });

  test('continues after a compaction', async () => {
    const campaign = fixture.client().election('compact').campaign('a');
    const term = await nextTerm(campaign);
    const client = fixture.client();
    const observer = client.election('compact').observe();
    expect(await nextLeader(observer)).toBe(`a ${term.token}`);
    await term.proclaim('b');
    const { revision } = (await fixture.call('KV/Put', { key: 'other', value: '' }))['header'] as { revision: number };
    await fixture.call('KV/Compact', { revision });
    expect(await nextLeader(observer)).toBe(`b ${term.token}`);
    await observer.close();
    await campaign.close();
  });
});
