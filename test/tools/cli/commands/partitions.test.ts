/**
 * Partitions in `leasectl partitions`, `doctor` and `locks`, on real members of leasehold and etcd.
 * @module-tag slow
 */
import { hostname } from 'node:os';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { aborted } from '../../../client/partitions/owners.ts';
import { startLeasehold } from '../../../real-clients/targets.ts';
import { startEtcd, type Target } from '../../../support/etcd-cluster.ts';
import { runLeasectl } from '../run-leasectl.ts';

const soon = { timeout: 40_000, interval: 500 };
const who = (label: string): string => `${hostname()} pid ${process.pid} (${label})`;
const work = ({ signal }) => aborted(signal);

describe('leasehold', { timeout: 120_000 }, () => defineTests(() => startLeasehold({ members: 1, flags: [] }), true));
describe('etcd', { timeout: 120_000, tags: ['etcd'] }, () => defineTests(() => startEtcd([], 1), false));

function defineTests(start: () => Promise<Target>, hasHoldTimes: boolean): void {
  let target: Target;
  beforeAll(async () => {
    target = await start();
  }, 120_000);
  afterAll(() => target?.stop());

  const leasectl = (line: string) => runLeasectl([...line.split(' '), `--endpoints=${target.endpoints}`]);
  const rows = async (line: string) =>
    (await leasectl(line)).out
      .trim()
      .split('\n')
      .slice(1)
      .map((row) => row.split(/ {2,}/));
  const finding = async () =>
    JSON.parse((await leasectl('doctor -w json')).out).find(({ check }) => check === 'partitions');
  function connect(namespace = ''): Client {
    const client = new Client({ endpoints: target.endpoints, namespace });
    onTestFinished(() => client.close());
    return client;
  }

  test('shows each instance with its share, and then what has no owner', async () => {
    expect([await rows('partitions'), await finding()]).toEqual([[], undefined]);
    const options = { count: 24, ttl: '5s' };
    await using _a = await connect('shop/').partitions('a/b', { ...options, label: 'one' }, work);
    await using _b = await connect('shop/').partitions('a/b', { ...options, label: 'two' }, work);
    await using _c = await connect().partitions('other', { count: 2, ttl: '5s', label: 'three' }, work);
    await expect
      .poll(() => rows('partitions'), soon)
      .toEqual([
        ['other', who('three'), 'ok', '2/2', '0-1'],
        ['shop/a/b', who('one'), 'ok', '12/24', '0-11'],
        ['shop/a/b', who('two'), 'ok', '12/24', '12-23'],
      ]);
    for (const line of ['a/b', 'shop/a/b', 'a/b --namespace=shop/']) {
      expect(await rows(`partitions ${line}`)).toHaveLength(2);
    }
    expect(await leasectl('partitions a')).toMatchObject({ code: 1, err: expect.stringContaining('group named "a"') });
    expect(await finding()).toMatchObject({ ok: true });

    // A key that no instance wrote.
    const other = connect();
    await other.put('partitions:idle/11/instance:1f', '');
    expect(await rows('partitions idle')).toEqual([
      ['idle', 'lease 1f', 'ok', '0/11', '-'],
      ['idle', '-', 'unowned', '11/11', '0-10'],
    ]);
    expect(await finding()).toMatchObject({ ok: false, says: 'idle: 11 of 11 unowned' });
    await other.delete({ prefix: 'partitions:idle/' }, { withLocks: true });
  });

  test('shows an instance whose callbacks fail, with its error as plain text', async () => {
    const options = { count: 12, ttl: '5s', onError() {} };
    await using _a = await connect().partitions('mail', { ...options, label: 'good' }, work);
    const fail = () => Promise.reject(new Error('no\ndatabase'));
    await using _b = await connect().partitions('mail', { ...options, label: 'bad' }, fail);
    await expect
      .poll(() => rows('partitions mail'), soon)
      .toEqual([
        ['mail', who('good'), 'ok', '12/12', '0-11'],
        ['mail', who('bad'), 'avoided', '0/12', '-', 'no\\u000adatabase'],
        ['mail', '-', 'failing', '6/12', '6-11'],
      ]);
    expect(JSON.parse((await leasectl('partitions mail -w json')).out).groups).toMatchObject([
      {
        name: 'mail',
        count: 12,
        unowned: [],
        failing: [6, 7, 8, 9, 10, 11],
        instances: [{ lease: expect.stringMatching(/^[0-9a-f]+$/) }, { status: 'avoided', error: 'no\ndatabase' }],
      },
    ]);
    expect(await finding()).toMatchObject({ ok: false, says: 'mail: 6 of 12 failing, 1 of 2 instances avoided' });
  });

  if (!hasHoldTimes) return;
  test('locks --held-over lists only the partition whose callback blocks the next owner', async () => {
    const unblocked = Promise.withResolvers<void>();
    await using _a = await connect().partitions('slow', { count: 2 }, async ({ signal }) => {
      await aborted(signal);
      await unblocked.promise;
    });
    await expect.poll(() => rows('locks partitions:slow/'), soon).toHaveLength(2);
    await using _b = await connect().partitions('slow', { count: 2 }, work);
    using _unblock = { [Symbol.dispose]: unblocked.resolve };
    await expect
      .poll(async () => (await rows('locks --held-over=1ms')).map(([name]) => name), soon)
      .toEqual(['partitions:slow/2/1']);
  });
}
