/**
 * Calls on ranges leave out the keys of locks (F13), on real members of leasehold and etcd.
 * @module-tag etcd
 */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { startLeasehold } from '../../real-clients/targets.ts';
import { startEtcd, type Target } from '../../support/etcd-cluster.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { cases } from './locks-in-ranges.ts';

const targets = { leasehold: () => startLeasehold({ members: 1 }), etcd: () => startEtcd([], 1) };

describe.each(Object.keys(targets))('%s', { timeout: 120_000 }, (name) => {
  let target: Target;
  beforeAll(async () => {
    target = await targets[name]();
  }, 120_000);
  afterAll(() => target?.stop());

  function connect(namespace: string): Client {
    const client = new Client({ endpoints: target.endpoints, namespace, timeout: '30s' });
    onTestFinished(() => client.close());
    return client;
  }

  test.each(Object.entries(cases))('%s', (title, run) => run(connect(`${title}/`), connect(`${title}/`)));

  test('leasectl leaves out locks, unless it is given --with-locks', async () => {
    const client = connect('');
    const leasectl = async (line, input = '') =>
      (await runLeasectl([`--endpoints=${target.endpoints[0]}`, ...line.split(' ')], {}, input)).out;
    await client.lock('invoice/42');
    await client.put('invoice/42/total', '9');
    for (const flag of ['--limit=1', '--stream']) {
      expect(await leasectl(`get invoice/ --prefix --keys-only ${flag}`)).toBe('invoice/42/total\n\n');
    }
    expect(await leasectl('get invoice/ --prefix --count-only -w fields')).toContain('"Count" : 1\n');
    expect(await leasectl('txn', '\ndel invoice/ --prefix\n\n\n')).toBe('SUCCESS\n\n1\n');
    expect(await leasectl('del invoice/ --prefix')).toBe('0\n');
    expect(await leasectl('del invoice/ --prefix --with-locks')).toBe('1\n');
  });

  test('leasectl shows a service that is named after its lease, and says that del has kept it', async () => {
    const client = connect('');
    const leasectl = (line) => runLeasectl([`--endpoints=${target.endpoints[0]}`, ...line.split(' ')]);
    const { id: lease } = await client.session({ ttl: '1m' });
    const key = `workers/${lease.toString(16)}`;
    await client.put(key, '10.0.0.7:80', { lease });
    await client.lock('workers/setup');
    for (const flag of ['--limit=1', '--stream']) {
      expect((await leasectl(`get workers/ --prefix --keys-only ${flag}`)).out).toBe(`${key}\n\n`);
    }
    expect(await leasectl('del workers/ --prefix')).toMatchObject({
      out: '0\n',
      err: 'Kept 2 keys that may belong to a lock or an election; --with-locks deletes such keys.\n',
    });
    expect(await leasectl('del workers/ --prefix --with-locks')).toMatchObject({ out: '2\n', err: '' });
    expect(await leasectl('del workers/ --prefix')).toMatchObject({ out: '0\n', err: '' });
  });
});
