/** Checks that calls on ranges leave out the keys of locks, and that deleting data ends no lock (F13). */
import { expect } from 'vitest';
import type { Client } from '../../../src/client/client.ts';

type Case = (client: Client, other: Client) => Promise<void>;

const all = { prefix: 'a/' };
const namesOf = (items: readonly { readonly keyText: string }[]): string[] => items.map(({ keyText }) => keyText);
const putAll = (client: Client, keys: readonly string[], ttl?: string) =>
  Promise.all(keys.map((key) => client.put(key, '1', { ttl })));
const deletions = [
  (client: Client) => client.delete(all, { prevKv: true }),
  async (client: Client) => {
    const txn = client
      .txn()
      .then((t) => [t.put('b', ''), t.txn((inner) => inner.then((n) => n.delete(all, { prevKv: true })))]);
    const { responses } = await txn.commit();
    return responses[1]?.responses[0] as Awaited<ReturnType<Client['delete']>>;
  },
];

/** Runs `action` between each search for locks and the write that relies on it. Returns a function that ends this. */
function beforeEachWrite({ clientContext: { calls } }: Client, action: () => Promise<unknown>): () => void {
  const { call } = calls;
  calls.call = async (name, request, plan, settings) => {
    if (plan.kind === 'once') await action();
    return call.bind(calls)(name, request, plan, settings);
  };
  return () => {
    calls.call = call;
  };
}

/** The clients share an empty namespace. */
export const cases: Readonly<Record<string, Case>> = {
  'reads leave out locks and elections, also from counts and limits': async (client, other) => {
    const data = ['a/1/total', 'a/42', 'a/5'];
    await putAll(client, data);
    await using view = await client.view(all);
    await using held = await other.lock(['a/0', 'a/1', 'a/9']);
    await other.election('a/2').campaign('x').next();
    for (const keysOnly of [false, true]) {
      for (const limit of [0, 1, 2, 3]) {
        const { items, count, more } = await client.list(all, { keysOnly, limit });
        expect([namesOf(items), count, more]).toEqual([data.slice(0, limit || 3), 3, limit === 1 || limit === 2]);
      }
      expect(namesOf(await Array.fromAsync(client.scan(all, { keysOnly, pageSize: 2 })))).toEqual(data);
    }
    const read = await client
      .txn()
      .then((t) => [t.count(all), t.list(all, { limit: 1 })])
      .commit();
    expect(read.responses).toMatchObject([3, { items: [{ keyText: 'a/1/total' }], count: 3 }]);
    const { responses, revision } = await client
      .txn()
      .then((t) => [t.put('a/6', ''), t.count(all)])
      .commit();
    expect(responses[1]).toBe(4);
    for await (const _ of view.has('a/6') ? [] : view.changes()) break;
    expect(namesOf(view.entries())).toEqual([...data, 'a/6']);
    expect(await client.count(all, { withLocks: true })).toBe(8);
    await held.release();
    await other.lock('a/7');
    expect(await client.count(all, { revision })).toBe(4);
  },

  'a deletion spares the locks of all clients, unless it asks for them': async (client, other) => {
    const [own, others] = [await client.lock('a'), await other.readLock('a/1')];
    await other.lock('a/2');
    for (const remove of deletions) {
      await putAll(client, ['a/0', 'a/1/total']);
      await putAll(client, ['a/z'], '1m');
      const { deleted, prev, revision } = await remove(client);
      expect([deleted, namesOf(prev)]).toEqual([3, ['a/0', 'a/1/total', 'a/z']]);
      expect(await client.list(all, { withLocks: true })).toMatchObject({ count: 3, revision });
    }
    expect((await client.get(others.key))?.createRevision).toBe(others.token);
    expect((await client.delete(own.key)).deleted).toBe(1);
    expect((await client.delete(all, { withLocks: true })).deleted).toBe(2);
  },

  'data stays data when it is named like a lease ID and is put again': async (client) => {
    const data = ['a/9f86d081884c7d65', 'a/9f86d081884c7d65-1'];
    await using view = await client.view(all);
    for (const ttl of ['1m', '2m']) await putAll(client, data, ttl);
    await client.put('a/z', '');
    for await (const _ of view.has('a/z') ? [] : view.changes()) if (view.has('a/z')) break;
    expect(namesOf(view.entries())).toEqual([...data, 'a/z']);
    expect(namesOf((await client.list(all, { keysOnly: true })).items)).toEqual([...data, 'a/z']);
    expect([await client.count(all), (await client.delete(all)).deleted]).toEqual([3, 3]);
  },

  'reads show a service that is named after its lease, and a deletion spares it': async (client, other) => {
    const { id: lease } = await other.session({ ttl: '1m' });
    const id = lease.toString(16);
    const services = [`a/election/${lease}`, `a/workers/${id}`];
    const data = [...services, 'a/z'];
    await using view = await client.view(all);
    for (const key of services) await other.put(key, '10.0.0.7:80', { lease });
    await other.put(`a/go-mutex/${id}`, '', { lease });
    await other.put(`a/http-lock/${id}`, '{"client":"leasehold","host":"10.0.0.7","pid":0}', { lease });
    await other.election('a/leader').campaign('10.0.0.7:80').next();
    await client.put('a/z', '');
    for (const keysOnly of [false, true]) {
      for (const limit of [0, 1, 2]) {
        const { items, count } = await client.list(all, { keysOnly, limit });
        expect([namesOf(items), count]).toEqual([data.slice(0, limit || 3), 3]);
      }
      expect(namesOf(await Array.fromAsync(client.scan(all, { keysOnly, pageSize: 2 })))).toEqual(data);
    }
    expect([await client.count(all), await client.count({ prefix: 'a/workers/' })]).toEqual([3, 1]);
    const { responses } = await client
      .txn()
      .then((t) => [t.put('b', ''), t.count(all), t.list(all, { keysOnly: true })])
      .commit();
    expect([responses[1], namesOf(responses[2].items)]).toEqual([3, data]);
    for await (const _ of view.has('a/z') ? [] : view.changes()) if (view.has('a/z')) break;
    await using laterView = await client.view(all);
    expect([namesOf(view.entries()), namesOf(laterView.entries())]).toEqual([data, data]);
    let locks = 0;
    for (const remove of deletions) {
      // After three races, the call deletes by name.
      for (const racesMax of [0, 3]) {
        await client.put('a/z', '');
        let races = 0;
        const stop = beforeEachWrite(client, async () => races++ < racesMax && other.lock(`a/${locks++}`));
        expect(namesOf((await remove(client).finally(stop)).prev)).toEqual(['a/z']);
      }
    }
  },

  'a deletion spares locks that are taken while it runs': async (client, other) => {
    let locks = 0;
    for (const remove of deletions) {
      for (const racesMax of [1, 2, 3, 4]) {
        await putAll(client, ['a/0', 'a/z']);
        let races = 0;
        const stop = beforeEachWrite(client, async () => races++ < racesMax && other.lock(`a/${locks++}`));
        const { deleted } = await remove(client).finally(stop);
        expect([deleted, await client.count(all, { withLocks: true })]).toEqual([2, locks]);
      }
    }
  },

  'a deletion is atomic beside a writer that keeps adding data': async (client, other) => {
    await other.lock('a/1');
    let added = 0;
    for (const remove of deletions) {
      const stop = beforeEachWrite(client, () => other.put(`a/new/${added++}`, ''));
      await remove(client).finally(stop);
      expect(await client.count(all)).toBe(0);
    }
  },

  'ranges may have more locks and data than a page or a transaction': async (client, other) => {
    const names = Array.from({ length: 1_100 }, (_, index) => `a/${index}`);
    await putAll(
      client,
      names.map((name) => `${name}/total`),
    );
    expect(await client.count(all)).toBe(1_100);
    await Promise.all(names.map((name) => other.lock(name, { ttl: '1m' })));
    expect(await client.count(all)).toBe(1_100);
    const { deleted, revision } = await client.delete(all);
    expect(deleted).toBe(1_100);
    expect(await client.list(all, { withLocks: true, limit: 1 })).toMatchObject({ count: 1_100, revision });
  },
};
