/** One team's data never stops another's locks, jobs or partitions (A4). */
import { expect, test } from 'vitest';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { AuthFixture } from '../../state/auth/fixture.ts';
import { put } from '../../state/support/commands.ts';
import { fillSpace } from './team-scenario.ts';

test.each(Array.from({ length: 32 }, (_, seed) => seed))(
  'a team works while another owner fills the space, seed %i',
  { tags: ['slow'] },
  (seed) => fillSpace(seed),
);

test('the keys of a team belong to none once its last user is deleted, and to it again with a new one', () => {
  const fixture = new AuthFixture();
  const [first, second, other] = ['a@team-7801-1', 'a@team-7801-2', 'b@team-7802-1'].map(
    (name) => `${name}-00000000000a`,
  );
  const { teamUsage } = fixture.machine;
  const after = (action, user) => {
    fixture.as(undefined, authChange(action, { user }));
    return [teamUsage.teams.get('a')?.data.liveBytes, teamUsage.others.data.liveBytes];
  };
  // Each has 64 bytes besides its name.
  for (let serial = 1_000; serial < 2_200; serial++) fixture.as(undefined, put(`a/${serial}`, ''));
  fixture.as(undefined, put('ab/123', ''));
  expect(after('addUser', other)).toEqual([undefined, 1_201 * 70]);
  expect(after('addUser', first)).toEqual([1_200 * 70, 70]);
  expect(after('addUser', second)).toEqual([1_200 * 70, 70]);
  expect(after('deleteUser', first)).toEqual([1_200 * 70, 70]);
  expect(after('deleteUser', second)).toEqual([undefined, 1_201 * 70]);
  expect(after('addUser', first)).toEqual([1_200 * 70, 70]);
});
