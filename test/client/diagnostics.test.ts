/** The messages of the diagnostics channels. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { expect, onTestFinished, test } from 'vitest';
import { sleep } from '../../src/client/clock.ts';
import { simulated } from './simulated.ts';

function collect(name: string) {
  const messages = [];
  const listener = (message) => void messages.push(message);
  subscribe(`leasehold:${name}`, listener);
  onTestFinished(() => void unsubscribe(`leasehold:${name}`, listener));
  return messages;
}

const seconds = ({ duration }) => Math.round(duration / 1_000);

test('each wait and each hold is published once, with its duration', () =>
  simulated(async ({ cluster, client, other }) => {
    const [waits, holds, losses] = ['lock:wait', 'lock:hold', 'lock:loss'].map(collect);
    const held = await other.lock('a');
    await client.tryLock('a');
    await client.readLock('a', { timeout: '1s' }).catch(() => {});
    cluster.clock.after(2_000, () => void held.release());
    await client.lock(['a', 'b'], () => sleep(cluster.clock, 4_000));
    expect(waits.map((each) => [each.name, each.kind, each.outcome, seconds(each), each.error?.code])).toEqual([
      ['a', 'lock', 'acquired', 0, undefined],
      ['a', 'lock', 'busy', 0, undefined],
      ['a', 'read lock', 'failed', 1, 'timeout'],
      ['a', 'lock', 'acquired', 2, undefined],
      ['b', 'lock', 'acquired', 0, undefined],
    ]);
    expect(holds.map((each) => `${each.name} ${seconds(each)}`)).toEqual(['a 3', 'a 4', 'b 4']);
    expect(losses).toEqual([]);
  }));

test('each loss is published once, with its cause', () =>
  simulated(async ({ cluster, host, client, other }) => {
    const [holds, losses] = ['lock:hold', 'lock:loss'].map(collect);
    const work = (action) => async () => {
      await action();
      await sleep(cluster.clock, 20_000);
    };
    await client.lock('at release', () => other.unlock('at release')).catch(() => {});
    await client
      .lock(
        'watched',
        work(() => other.unlock('watched')),
      )
      .catch(() => {});
    await client
      .lock(
        'slow',
        { maxHold: '1s' },
        work(() => {}),
      )
      .catch(() => {});
    const session = await client.session();
    await client
      .lock(
        'revoked',
        { session },
        work(() => other.revoke(session.id)),
      )
      .catch(() => {});
    await client
      .lock(
        'cut off',
        work(() => host.isolate()),
      )
      .catch(() => {});
    expect(losses.map(({ name, cause }) => `${name}: ${cause}`)).toEqual([
      'at release: deleted',
      'watched: deleted',
      'slow: maxHold',
      'revoked: lease',
      'cut off: lease',
    ]);
    expect(holds.map(({ token }) => token)).toEqual(losses.map(({ token }) => token));
  }));

test('runs and skips of a job are published', () =>
  simulated(async ({ cluster, client }) => {
    const [runs, skips] = ['job:run', 'job:skip'].map(collect);
    for (const _ of [1, 2]) await client.once('report', { occurrence: 'x' }, () => sleep(cluster.clock, 2_000));
    expect(runs).toMatchObject([{ name: 'report', occurrence: 'x', result: 'succeeded', duration: 2_000 }]);
    expect(skips).toMatchObject([{ name: 'report', occurrence: 'x', reason: 'succeeded' }]);
  }));
