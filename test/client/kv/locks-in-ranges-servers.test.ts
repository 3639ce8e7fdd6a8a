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
});
