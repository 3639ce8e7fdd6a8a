/** The size limit of the queue cache. `test/core/state/steps.test.ts` tests its results. */
import { expect, test } from 'vitest';
import { emptyBytes, toBytes } from '../../../../src/base/bytes.ts';
import { NO_LEASE } from '../../../../src/core/store/commands/command.ts';
import { KeyIndex } from '../../../../src/core/store/mvcc/key-index.ts';
import { KeyTable } from '../../../../src/core/store/mvcc/memory/key-table.ts';
import { Queue } from '../../../../src/core/store/mvcc/queue-cache.ts';

test('the oldest queue is evicted when adding or growing a queue exceeds the key limit', () => {
  const index = new KeyIndex(new KeyTable());
  const { queues } = index;
  queues.keysMax = 10;
  let modRevision = 1;
  const change = (key: string, version: 0 | 1): void => {
    const numbers = { modRevision: ++modRevision, sub: 0, createRevision: version * modRevision, version };
    index.append(index.newest(toBytes(key)), { key: toBytes(key), value: emptyBytes, lease: NO_LEASE, ...numbers }, -1);
  };
  const prefixInterval = (name: string) => ({ from: `${name}/`, to: `${name}0` });
  const cache = (name: string): void => {
    const queue = new Queue(index.keys);
    for (const version of index.livePage(prefixInterval(name), 100).versions) queue.push(version);
    queues.set(`${name}/`, queue);
  };
  const cachedNames = (): string => [...'abc'].filter((name) => queues.get(`${name}/`) !== undefined).join('');

  for (const name of 'abc') for (const at of '1234') change(`${name}/${at}`, 1);
  for (const name of 'aab') cache(name);
  expect(cachedNames()).toBe('ab');
  cache('c');
  expect(cachedNames()).toBe('bc');
  change('b/1', 0);
  for (const at of '567') change(`c/${at}`, 1);
  expect(cachedNames()).toBe('bc');
  change('c/8', 1);
  expect(cachedNames()).toBe('c');
  for (const at of '9ab') change(`c/${at}`, 1);
  expect(cachedNames()).toBe('');
});
