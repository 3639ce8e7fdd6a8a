/** Runs a few seeds of `npm run sim:api`, and its fixed scenarios. */
import { expect, test } from 'vitest';
import { faults } from './faults.ts';
import { checkLaggingLeader } from './lagging-leader.ts';
import { checkReturningMember } from './returning-member.ts';
import { runApiSimulation } from './run.ts';

test('a seed passes, and gives the same run again', async () => {
  const first = await runApiSimulation(4n);
  expect(first.counts['holds']).toBeGreaterThan(0);
  expect(await runApiSimulation(4n)).toEqual(first);
});

test('F1, F3, F10, L1, L2, L4, V13: the guarantees hold under every fault', { tags: ['slow'] }, async () => {
  const seen = new Set<string>();
  for (let seed = 0x100n; seed < 0x120n; seed++) {
    const { counts } = await runApiSimulation(seed);
    for (const [name, count] of Object.entries(counts)) if (count > 0) seen.add(name);
  }
  expect([...seen].sort()).toEqual([...Object.keys(faults), 'holds', 'retried holds', 'abandoned leases'].sort());
});

test('V13: no further fault begins while both followers have seconds of entries to apply', {
  tags: ['slow'],
}, async () => {
  expect((await runApiSimulation(0x1008n)).counts).toMatchObject({ cut: 2, 'expensive-requests': 1 });
});

test('V13: a new leader that is behind in applying hands over to a member that can serve', async () => {
  await expect(checkLaggingLeader(1)).resolves.toBeUndefined();
});

test('K5: a restarted member serves reads only once it has caught up', { tags: ['slow'] }, () =>
  checkReturningMember(1),
);

test('K5: a member that returns over a slow link serves reads only once it has caught up', {
  tags: ['slow'],
}, async () => {
  for (let seed = 1; seed <= 4; seed++) await checkReturningMember(seed, 'partition');
});
