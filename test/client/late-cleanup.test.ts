/** A delete or revoke that is late or repeated must not remove what a later call has acquired. */
import { describe, expect, test } from 'vitest';
import type { Client, Held, LeaseOptions, Session } from '../../src/client/client.ts';
import { type ClientProcess, TestCluster } from '../../src/testing/test-cluster.ts';
import { isRevoke, isTxnDelete, isTxnPut, LateRequests } from './late-requests.ts';

interface Scene {
  readonly cluster: TestCluster;
  readonly late: LateRequests;
  /** The client of `late`. */
  readonly client: Client;
  /** A client in another process, `otherHost`. */
  readonly other: Client;
  readonly otherHost: ClientProcess;
}

function scenario(title: string, run: (scene: Scene) => Promise<void>): void {
  test(title, async () => {
    await using cluster = await TestCluster.start({ members: 1 });
    await using late = new LateRequests(cluster);
    const otherHost = cluster.process();
    const scene = { cluster, late, client: late.client, other: otherHost.client(), otherHost };
    await cluster.until(() => run(scene), { within: '1h' });
  });
}

const always = Number.POSITIVE_INFINITY;

describe('locks', () => {
  const campaign = async (client: Client, session: Session) =>
    (await client.election('a', { session }).campaign('me').next()).value;
  const kinds: Record<string, (client: Client, session: Session) => Promise<Held | undefined>> = {
    lock: (client, session) => client.lock('a', { session }),
    'lock with an implicit session': (client) => client.lock('a'),
    tryLock: (client) => client.tryLock('a'),
    readLock: (client, session) => client.readLock('a', { session }),
    semaphore: (client, session) => client.semaphore('a', { session, limit: 2 }),
    campaign,
  };

  for (const [kind, acquire] of Object.entries(kinds)) {
    scenario(`${kind}: a late release spares the next acquisition`, async ({ late, client, other }) => {
      const session = await client.session();
      const first = await acquire(client, session);
      late.delay(isTxnDelete);
      await first?.release();
      const second = await acquire(client, session);
      await late.deliver();
      expect((await other.list({ prefix: 'a/' }, { withLocks: true })).items).toMatchObject([
        { createRevision: second?.token },
      ]);
    });
  }

  scenario('the cleanup after an unanswered request spares the retry', async ({ cluster, late, client }) => {
    const session = await client.session();
    late.loseResponse(isTxnPut, always);
    await expect(client.lock('a', { session, timeout: '1s' })).rejects.toMatchObject({ code: 'timeout' });
    late.heal();
    const held = await client.lock('a', { session });
    late.delay(isTxnDelete);
    await cluster.advance('5s');
    await late.deliver();
    await cluster.advance('1m');
    expect(held.held()).toBe(true);
  });

  scenario('a late cleanup spares a later session with the same lease ID', async ({ cluster, late, client, other }) => {
    const options: LeaseOptions = { ttl: '10s', id: 7n };
    const session = await client.session(options);
    const blocker = await other.lock('a');
    late.delay(isTxnDelete);
    await expect(client.lock('a', { session, timeout: '1s' })).rejects.toMatchObject({ code: 'timeout' });
    await blocker.release();
    await session.close();
    const held = await other.lock('a', { session: await other.session(options) });
    await late.deliver();
    await cluster.advance('1s');
    expect(held.held()).toBe(true);
  });
});

describe('registrations', () => {
  /** A registration puts a deleted key again, so only the create revision shows that the key was kept. */
  async function expectKeyKept({ cluster, other }: Scene, action: () => Promise<unknown>): Promise<void> {
    const before = await other.get('a');
    expect(before).toBeDefined();
    await action();
    await cluster.advance('1m');
    expect((await other.get('a'))?.createRevision).toBe(before?.createRevision);
  }

  scenario('a late revoke spares the next registration', async (scene) => {
    const { late, client } = scene;
    const first = await client.register('a', 'x');
    late.delay(isRevoke);
    await first.close();
    await client.register('a', 'x');
    await expectKeyKept(scene, () => late.deliver());
  });

  for (const next of ['registration', 'put']) {
    scenario(`under a session, a late or repeated delete spares the next ${next}`, async (scene) => {
      const { late, client } = scene;
      const session = await client.session();
      const first = await client.register('a', 'x', { session });
      late.delay(isTxnDelete, always);
      await first.close();
      await (next === 'put' ? session.lease.put('a', 'x') : client.register('a', 'x', { session }));
      late.heal();
      await expectKeyKept(scene, () => late.deliver());
    });
  }

  scenario('under a session, closing a registration spares its successor', async (scene) => {
    const session = await scene.client.session();
    const first = await scene.client.register('a', 'x', { session });
    await scene.client.register('a', 'y', { session });
    await expectKeyKept(scene, () => first.close());
  });

  scenario('under a session, a cancelled registration spares an open one', async (scene) => {
    const session = await scene.client.session();
    await scene.client.register('a', 'x', { session });
    const cancelled = () => scene.client.register('a', 'y', { session, signal: AbortSignal.abort() });
    await expectKeyKept(scene, () => expect(cancelled()).rejects.toMatchObject({ code: 'cancelled' }));
  });

  /** Registers with a put that is applied but not answered. The deletes that follow are delayed. */
  async function registerUnanswered({ late, client }: Scene, session: Session): Promise<void> {
    late.loseResponse((path, request) => {
      if (isTxnPut(path, request)) queueMicrotask(() => late.delay(isTxnDelete, always));
      return isTxnPut(path, request);
    });
    await expect(client.register('a', 'x', { session, timeout: 60 })).rejects.toMatchObject({ mayHaveApplied: true });
  }

  scenario('under a session, the cleanup after an unanswered put spares the retry', async (scene) => {
    const session = await scene.client.session();
    await registerUnanswered(scene, session);
    const retry = await scene.client.register('a', 'x', { session });
    scene.late.heal();
    await expectKeyKept(scene, () => scene.late.deliver());
    await retry.close();
    expect(await scene.other.get('a')).toBeUndefined();
  });

  scenario('under a session, the key of an unanswered put is deleted although the retry fails', async (scene) => {
    const { cluster, late, client, other } = scene;
    const session = await client.session();
    await registerUnanswered(scene, session);
    late.delay((path) => path.endsWith('/Range'), always);
    await expect(client.register('a', 'x', { session, timeout: '30s' })).rejects.toMatchObject({
      mayHaveApplied: false,
    });
    await cluster.advance('1m');
    expect([await other.get('a'), session.held()]).toEqual([undefined, true]);
  });

  scenario('under a session, closing deletes a key whose value was edited', async ({ client, other }) => {
    const registration = await client.register('a', 'x', { session: await client.session() });
    await other.put('a', 'edited', { ignoreLease: true });
    await registration.close();
    expect(await other.get('a')).toBeUndefined();
  });
});

describe('leases', () => {
  const chosen = { ttl: '10s', id: 7n } as const;
  const exists = async (client: Client, id: bigint) => (await client.timeToLive(id)).ttl >= 0n;

  scenario('the revoke of a generated ID is repeated after a lost response', async ({ late, client }) => {
    const { id } = await client.grant('1m');
    const lease = await client.lease({ ttl: '1m' });
    late.loseResponse(isRevoke);
    await client.revoke(id);
    late.delay(isRevoke);
    await lease.revoke();
    expect(await client.leases()).toEqual([]);
  });

  scenario("the revoke of another client's generated ID is repeated", async ({ late, client, other }) => {
    const [first, second] = [await other.grant('1m'), await other.grant('1m')];
    late.loseResponse(isRevoke);
    await client.revoke(first.id);
    late.delay(isRevoke);
    await client.revoke(second.id);
    expect(await client.leases()).toEqual([]);
  });

  scenario('the revoke of a large ID is not repeated by a client that chooses such IDs', async ({ late, client }) => {
    const { id } = await client.grant('1m', { id: 2n ** 60n });
    late.delay(isRevoke);
    await expect(client.revoke(id)).rejects.toMatchObject({ mayHaveApplied: true });
  });

  for (const caller of ['client', 'lease']) {
    scenario(
      `${caller}.revoke reports no success for a chosen ID while a request is pending`,
      async ({ late, client }) => {
        const lease = await client.lease(chosen);
        late.delay(isRevoke);
        await expect(caller === 'client' ? client.revoke(7n) : lease.revoke()).rejects.toMatchObject({
          mayHaveApplied: true,
        });
        // The ID cannot be granted again yet.
        expect(await exists(client, 7n)).toBe(true);
      },
    );
  }

  scenario(
    'after a lost response, no further revoke reaches the next owner of the ID',
    async ({ late, client, other }) => {
      const lease = await client.lease(chosen);
      late.loseResponse(isRevoke);
      await lease.close();
      await lease.revoke();
      await other.lease(chosen);
      await lease.revoke();
      expect(await exists(other, 7n)).toBe(true);
    },
  );

  scenario('a lease that is known to have ended does not revoke the next one', async ({ cluster, client, other }) => {
    const first = await client.lease(chosen);
    await Promise.all([first.revoke(), first.revoke()]);
    const second = await client.lease(chosen);
    await other.revoke(7n);
    await cluster.advance('5s');
    await other.lease(chosen);
    await first.revoke();
    await second.revoke();
    expect(await exists(other, 7n)).toBe(true);
  });

  scenario(
    'a lease that may have expired does not revoke the next one',
    async ({ cluster, client, other, otherHost }) => {
      const lease = await other.lease(chosen);
      otherHost.pause();
      await cluster.advance('15s');
      await client.lease(chosen);
      otherHost.resume();
      await expect(lease.revoke()).rejects.toMatchObject({ code: 'lease_lost', mayHaveApplied: false });
      expect(await exists(client, 7n)).toBe(true);
    },
  );

  scenario(
    'a revoke that waits for a connection beyond the TTL is not sent',
    async ({ cluster, client, other, otherHost }) => {
      const lease = await other.lease(chosen);
      otherHost.isolate();
      otherHost.disconnect();
      await cluster.advance('1s');
      const revoked = lease.revoke({ timeout: '1m' }).catch((error: unknown) => error);
      await cluster.advance('15s');
      await client.lease(chosen);
      otherHost.heal();
      expect(await revoked).toMatchObject({ name: 'LeaseError' });
      expect(await exists(client, 7n)).toBe(true);
    },
  );

  scenario('a chosen ID can be revoked after detach, and after a cancelled revoke', async ({ client }) => {
    const lease = await client.lease(chosen);
    await lease.detach();
    await expect(lease.revoke({ signal: AbortSignal.abort() })).rejects.toMatchObject({ mayHaveApplied: false });
    await lease.revoke();
    expect(await exists(client, 7n)).toBe(false);
  });
});
