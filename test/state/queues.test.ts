/** How much the remembered queues may hold together. `steps.test.ts` has their answers. */
import { expect, test } from 'vitest';
import { bytesOf, emptyBytes } from '../../src/base/bytes.ts';
import { NO_LEASE } from '../../src/state/command.ts';
import { KeyIndex } from '../../src/state/key-index.ts';
import { KeyTable } from '../../src/state/key-table.ts';
import { Queue } from '../../src/state/queues.ts';

test('the oldest queue is forgotten when all have too many keys, as one is remembered or as one grows', () => {
  const index = new KeyIndex(new KeyTable());
  const { queues } = index;
  queues.keysMax = 10;
  let modRevision = 1;
  const change = (key: string, version: 0 | 1): void => {
    const numbers = { modRevision: ++modRevision, sub: 0, createRevision: version * modRevision, version };
    index.append(index.newest(bytesOf(key)), { key: bytesOf(key), value: emptyBytes, lease: NO_LEASE, ...numbers }, -1);
  };
  const intervalOf = (name: string) => ({ from: `${name}/`, to: `${name}0` });
  const remember = (name: string): void => {
    const queue = new Queue(index.keys);
    for (const version of index.livePage(intervalOf(name), 100).versions) queue.push(version);
    queues.keep(intervalOf(name), queue);
  };
  const remembered = (): string => [...'abc'].filter((name) => queues.find(intervalOf(name)) !== undefined).join('');

  for (const name of 'abc') for (const at of '1234') change(`${name}/${at}`, 1);
  for (const name of 'aab') remember(name);
  expect(remembered()).toBe('ab');
  remember('c');
  expect(remembered()).toBe('bc');
  change('b/1', 0);
  for (const at of '567') change(`c/${at}`, 1);
  expect(remembered()).toBe('bc');
  change('c/8', 1);
  expect(remembered()).toBe('c');
  for (const at of '9ab') change(`c/${at}`, 1);
  expect(remembered()).toBe('');
});
