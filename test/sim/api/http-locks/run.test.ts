/** Runs a few seeds of `npm run sim:api -- --http`. */
import { expect, test } from 'vitest';
import { runHttpLocks } from './run.ts';

test('F1, F6, L1, L18, V14: HTTP locks, the library and Go exclude each other', { tags: ['slow'] }, async () => {
  const seen = new Set<string>();
  for (let seed = 1n; seed <= 6n; seed++) for (const name in (await runHttpLocks(seed)).counts) seen.add(name);
  const ofHttp = ['holds', 'refusals', 'waits beyond the TTL', 'expiries', 'unlocks'].map((name) => `HTTP ${name}`);
  expect([...seen]).toEqual(expect.arrayContaining([...ofHttp, 'library holds', 'Go holds']));
});

test('a seed gives the same run again', { tags: ['slow'] }, async () => {
  expect(await runHttpLocks(1n)).toEqual(await runHttpLocks(1n));
});
