/**
 * Runs the unmodified npm package etcd3 1.1.2 against leasehold and, if installed, etcd. The scenarios cover leases,
 * locks, elections, watches, software transactions and namespaces. Each records its observations as lines of text.
 * @module-tag slow
 */
import { setTimeout as pause } from 'node:timers/promises';
import { type Election, Etcd3, EtcdLockFailedError, type IKeyValue } from 'etcd3';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { startEtcd, type Target } from '../support/etcd-cluster.ts';
import { checkPackages, debian } from './targets.ts';

const skipReason = checkPackages({ 'etcd-server': debian['etcd-server'] });
const serializable = 1;

/** A scenario on a client and a namespace of its own. */
type Scenario = (client: Etcd3, record: (line: string) => void) => Promise<void>;

const scenarios: Readonly<Record<string, { readonly run: Scenario; readonly expected: readonly string[] }>> = {
  'a lease: kept alive beyond its TTL, revoked, expired': {
    run: async (client, record) => {
      const lease = client.lease(2);
      await lease.put('kept').value('x').exec();
      let renewals = 0;
      lease.on('keepaliveSucceeded', () => renewals++);
      await pause(3_500);
      record(`after 3.5 s: ${await client.get('kept').string()}, renewed: ${renewals > 1}`);
      await lease.revoke();
      record(`revoked: ${await client.get('kept').string()}`);
      const lost = client.lease(2, { autoKeepAlive: false });
      await lost.put('lost').value('x').exec();
      const id = await lost.grant();
      await client.leaseClient.leaseRevoke({ ID: id });
      const outcome = await lost.keepaliveOnce().then(
        () => 'succeeded',
        (error: Error) => `${error.constructor.name}: ${error.message.replace(/\d+/, '#')}`,
      );
      record(`a keep-alive of a revoked lease: ${outcome}`);
      const idle = client.lease(2, { autoKeepAlive: false });
      await idle.put('idle').value('x').exec();
      const info = await client.leaseClient.leaseTimeToLive({ ID: await idle.grant(), keys: true });
      record(`granted ${info.grantedTTL}, ${info.keys.length} key`);
      for (let tries = 0; (await client.get('idle').string()) !== null && tries < 100; tries++) await pause(50);
      record(`without renewals: ${await client.get('idle').string()}`);
    },
    expected: [
      'after 3.5 s: x, renewed: true',
      'revoked: null',
      'a keep-alive of a revoked lease: EtcdLeaseInvalidError: Lease # is expired or revoked',
      'granted 2, 1 key',
      'without renewals: null',
    ],
  },
  'a lock: one at a time, released, acquired after a revocation': {
    run: async (client, record) => {
      let holders = 0;
      let holdersMax = 0;
      let rejections = 0;
      const contend = async (): Promise<void> => {
        for (let done = false, tries = 0; !done && tries < 400; tries++) {
          done = await client
            .lock('mutex')
            .do(async () => {
              holdersMax = Math.max(holdersMax, ++holders);
              await pause(5);
              holders--;
              return true;
            })
            .catch(async (error: unknown) => {
              if (!(error instanceof EtcdLockFailedError)) throw error;
              rejections++;
              await pause(10);
              return false;
            });
        }
      };
      await Promise.all(Array.from({ length: 6 }, contend));
      record(`at most ${holdersMax} at a time, contended: ${rejections > 0}`);
      const revoked = client.lock('mutex').ttl(2);
      await revoked.acquire();
      const id = (await revoked.leaseId()) as string;
      await client.leaseClient.leaseRevoke({ ID: id });
      await client.lock('mutex').acquire();
      record('acquired after a revocation');
    },
    expected: ['at most 1 at a time, contended: true', 'acquired after a revocation'],
  },
  'an election: in order, observed, resigned': {
    run: async (client, record) => {
      const election: Election = client.election('scheduler', 5);
      const observer = await election.observe();
      const seen: string[] = [];
      observer.on('change', (value) => seen.push(value ?? 'nobody'));
      const waitForChanges = async (count: number): Promise<string> => {
        for (let tries = 0; seen.length < count && tries < 200; tries++) await pause(25);
        return seen.join(', ');
      };
      const ada = election.campaign('ada');
      await ada.wait();
      record(`leader: ${await election.leader()}`);
      await waitForChanges(1);
      const bob = election.campaign('bob');
      await pause(300);
      record(`while bob waits: ${await election.leader()}`);
      await ada.proclaim('ada again');
      await waitForChanges(2);
      await ada.resign();
      await bob.wait();
      record(`observed: ${await waitForChanges(3)}`);
      await bob.resign();
      record(`at the end: ${await election.leader()}`);
      await observer.cancel();
    },
    expected: ['leader: ada', 'while bob waits: ada', 'observed: ada, ada again, bob', 'at the end: undefined'],
  },
  'watches: by prefix, from a revision, filtered, several on one stream, cancelled': {
    run: async (client, record) => {
      const first = await client.put('w/a').value('0');
      // Use an explicit revision, because the member that serves the watch may lag.
      const next = String(BigInt(first.header.revision) + 1n);
      const log: Record<string, string[]> = { live: [], replayed: [], deletes: [], other: [] };
      const logTo = (name: string) => (kv: IKeyValue, previous?: IKeyValue) =>
        log[name]?.push(`${kv.key.toString().split('/').pop()}=${kv.value}${previous ? ` was ${previous.value}` : ''}`);
      const live = await client.watch().prefix('w/').startRevision(next).withPreviousKV().create();
      live.on('put', logTo('live')).on('delete', logTo('live'));
      const other = await client.watch().key('elsewhere').create();
      other.on('put', logTo('other')).on('delete', logTo('other'));
      const deletes = await client.watch().prefix('w/').only('delete').create();
      deletes.on('put', logTo('deletes')).on('delete', logTo('deletes'));
      await client.put('w/a').value('1');
      await client.put('w/b').value('2');
      await client.delete().key('w/a');
      await client.put('w/end').value('x');
      const replayed = await client.watch().prefix('w/').startRevision(first.header.revision).create();
      replayed.on('put', logTo('replayed')).on('delete', logTo('replayed'));
      for (let tries = 0; tries < 200 && !(log['live']?.length === 4 && log['replayed']?.length === 5); tries++) {
        await pause(25);
      }
      for (const [name, lines] of Object.entries(log)) record(`${name}: ${lines.join(', ')}`);
      await live.cancel();
      await client.put('w/late').value('x');
      for (let tries = 0; tries < 200 && log['replayed']?.length !== 6; tries++) await pause(25);
      record(`after the cancel: ${log['live']?.length} and ${log['replayed']?.length}`);
      await Promise.all([other.cancel(), deletes.cancel(), replayed.cancel()]);
    },
    expected: [
      'live: a=1 was 0, b=2, a= was 1, end=x',
      'replayed: a=0, a=1, b=2, a=, end=x',
      'deletes: a=',
      'other: ',
      'after the cancel: 4 and 6',
    ],
  },
  'software transactions: transfers preserve the total': {
    run: async (client, record) => {
      for (const name of ['a', 'b', 'c']) await client.put(`account/${name}`).value('100');
      const move = (from: string, to: string) =>
        client.stm({ isolation: serializable, retries: 200 }).transact(async (tx) => {
          const [one, other] = await Promise.all([
            tx.get(`account/${from}`).number(),
            tx.get(`account/${to}`).number(),
          ]);
          await tx.put(`account/${from}`).value(Number(one) - 7);
          await tx.put(`account/${to}`).value(Number(other) + 7);
        });
      const pairs = [
        ['a', 'b'],
        ['b', 'c'],
        ['c', 'a'],
        ['a', 'c'],
        ['c', 'b'],
        ['b', 'a'],
      ] as const;
      await Promise.all(pairs.flatMap(([from, to]) => [move(from, to), move(from, to)]));
      record(JSON.stringify(await client.getAll().prefix('account/').numbers()));
      const abandoned = client.stm({ retries: 1 }).transact(async (tx) => {
        await tx.put('account/a').value('0');
        throw new Error('aborted by the caller');
      });
      record(
        await abandoned.then(
          () => 'committed',
          (error: Error) => error.message,
        ),
      );
      record(`a: ${await client.get('account/a').number()}`);
    },
    expected: ['{"account/a":100,"account/b":100,"account/c":100}', 'aborted by the caller', 'a: 100'],
  },
  'namespaces and transactions: nothing is seen from outside, branches and leases work inside': {
    run: async (client, record) => {
      const space = client.namespace('space/');
      const inner = space.namespace('inner/');
      await space.put('k').value('outer');
      await inner.put('k').value('inner');
      record(`${await space.get('k').string()}, ${await inner.get('k').string()}`);
      record(JSON.stringify(await space.getAll().strings()));
      record((await client.getAll().prefix('space/').keys()).join(' '));
      const result = await inner
        .if('k', 'Value', '==', 'inner')
        .and('k', 'Version', '==', 1)
        .then(inner.put('k').value('again'), inner.get('k'), inner.delete().key('none'))
        .else(inner.put('k').value('wrong'))
        .commit();
      record(`${result.succeeded}, ${result.responses.length} responses, now ${await inner.get('k').string()}`);
      const lease = inner.lease(60);
      await lease.put('leased').value('x').exec();
      record(`inside ${await inner.get('leased').string()}, outside ${await client.get('leased').string()}`);
      await lease.revoke();
      const watcher = await inner.watch().key('seen').create();
      const put = new Promise<string>((resolve) => watcher.once('put', (kv: IKeyValue) => resolve(kv.key.toString())));
      await inner.put('seen').value('x');
      record(`watched: ${await put}`);
      await watcher.cancel();
      await space.delete().all();
      record(`left: ${(await client.getAll().prefix('space/').keys()).length}`);
    },
    expected: [
      'outer, inner',
      '{"inner/k":"inner","k":"outer"}',
      'space/inner/k space/k',
      'true, 3 responses, now again',
      'inside x, outside null',
      'watched: seen',
      'left: 0',
    ],
  },
  'ranges: sorted, limited, counted, by keys': {
    run: async (client, record) => {
      for (const [key, value] of [
        ['r/b', '1'],
        ['r/a', '3'],
        ['r/c', '2'],
      ] as const) {
        await client.put(key).value(value);
      }
      record((await client.getAll().prefix('r/').sort('Value', 'Descend').keys()).join(' '));
      record((await client.getAll().prefix('r/').sort('Mod', 'Ascend').limit(2).keys()).join(' '));
      record(`${await client.getAll().prefix('r/').count()}, ${await client.get('r/none').exists()}`);
      record(JSON.stringify(await client.getAll().inRange({ start: 'r/b', end: 'r/z' }).strings()));
      record(`deleted: ${(await client.delete().prefix('r/')).deleted}`);
    },
    expected: ['r/a r/c r/b', 'r/b r/a', '3, false', '{"r/b":"1","r/c":"2"}', 'deleted: 3'],
  },
};

describe.each(['leasehold', 'etcd'] as const)('%s', (name) => {
  let ours: ProcessCluster | undefined;
  let etcd: Target | undefined;
  let endpoints: readonly string[] = [];
  const absent = name === 'etcd' ? skipReason : undefined;

  beforeAll(async () => {
    if (absent !== undefined) return;
    if (name === 'etcd') etcd = await startEtcd();
    else {
      ours = await ProcessCluster.start({ proxied: false });
      await ours.ready();
    }
    endpoints = etcd?.endpoints ?? ours?.endpoints ?? [];
  });

  afterAll(async () => {
    await ours?.stop();
    await etcd?.stop();
  });

  test.concurrent.for(Object.entries(scenarios))('%s', async ([title, { run, expected }], { skip }) => {
    if (absent !== undefined) skip(absent);
    // Software transactions read at a fixed revision, and fail on a member that has not reached it.
    const hosts = title.startsWith('software') ? endpoints.slice(0, 1) : endpoints;
    const rootClient = new Etcd3({ hosts: hosts.map((endpoint) => `http://${endpoint}`) });
    const recorded: string[] = [];
    try {
      await run(rootClient.namespace(`${title}:`) as Etcd3, (line) => recorded.push(line));
    } finally {
      rootClient.close();
    }
    expect(recorded).toEqual(expected);
  });
});
