/**
 * Partitions and slots on real members of leasehold and etcd, for a user who may use only one namespace.
 * @module-tag etcd
 */
import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { startLeasehold } from '../../real-clients/targets.ts';
import { startEtcd, type Target } from '../../support/etcd-cluster.ts';
import { Owners } from './owners.ts';

const flags = ['--bcrypt-cost=4'];
const targets = { leasehold: () => startLeasehold({ members: 1, flags }), etcd: () => startEtcd(flags, 1) };
const setup = [
  'user add root:r',
  'user grant-role root root',
  'user add shop:s',
  'role add shop',
  'role grant-permission --prefix shop readwrite shop/partitions:tenants/',
  'role grant-permission --prefix shop readwrite shop/ids/',
  'user grant-role shop shop',
  'auth enable',
];

describe.each(Object.keys(targets))('%s', { timeout: 120_000 }, (name) => {
  let target: Target;
  beforeAll(async () => {
    target = await targets[name]();
    const leasectl = ['dist/bin/leasectl.js', `--endpoints=${target.endpoints[0]}`];
    for (const line of setup) execFileSync(process.execPath, [...leasectl, ...line.split(' ')]);
  }, 120_000);
  afterAll(() => target?.stop());

  function connect(namespace = 'shop/'): Client {
    const client = new Client({ endpoints: target.endpoints, auth: { user: 'shop', password: 's' }, namespace });
    onTestFinished(() => client.close());
    return client;
  }

  test('partitions follow joins, a departure, a crash and a restart of the server', async () => {
    const [owners, errors] = [new Owners(), []];
    const options = { count: 6, ttl: '5s', onError: (error) => errors.push(error) };
    const expectShares = (shares) => expect.poll(() => owners.shares, { timeout: 40_000 }).toBe(shares);
    const a = await owners.join(connect(), 'a', options);
    await expectShares('aaaaaa');
    const crashing = connect();
    await owners.join(crashing, 'b', options);
    await expectShares('aaabbb');
    await using _c = await owners.join(connect(), 'c', options);
    await expectShares('aabbcc');
    await expect(owners.join(connect(), 'x', { count: 7 })).rejects.toThrow('in use with count 6, not 7');
    await a.close();
    await expectShares('bbbccc');
    await crashing.close();
    await expectShares('cccccc');
    expect([owners.starts, errors]).toEqual([6 + 3 + 2 + 2 + 3, []]);
    await target.kill(0);
    await target.restart(0);
    await using _d = await owners.join(connect(), 'd', options);
    await expectShares('cccddd');
  });

  test('a user without permission is told the prefix to grant', async () => {
    await expect(new Owners().join(connect('other/'), 'a', { count: 6 })).rejects.toMatchObject({
      code: 'permission_denied',
      message: expect.stringContaining('read and write the prefix "other/partitions:tenants/"'),
    });
  });

  test('holders that arrive together get all slots, beside data under the name', async () => {
    const clients = [connect(), connect()];
    await clients[0].put('ids/data', '');
    const acquire = (index) => clients[index % 2].semaphore('ids', { limit: 8, slot: true });
    const holders = await Promise.all([...Array(8).keys()].map(acquire));
    expect(holders.map(({ slot }) => slot).sort()).toEqual([...Array(8).keys()]);
    const waiting = acquire(0);
    await holders[5].release();
    expect((await waiting).slot).toBe(holders[5].slot);
  });
});
