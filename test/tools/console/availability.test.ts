/** Tests the notice that the console derives from the members' reports. */
import { expect, test } from 'vitest';
import { assessCluster } from '../../../src/tools/console/availability.ts';

/** One letter per member: `f` follows n1, `n` has no leader, `-` is absent, and `l` is a learner without a leader. */
const status = (letters: string) => ({
  header: { member_id: '1' },
  members: [...letters].map((letter, index) => ({
    id: String(index + 1),
    name: `n${index + 1}`,
    is_learner: letter === 'l',
    ...(letter !== '-' && { report: letter === 'f' ? { leader: '1' } : {} }),
  })),
});

test.each([
  ['fff', 0, undefined, ''],
  ['ff-', 0, 'n3 is not responding', 'One more failure'],
  ['ff-', 0, 'n3 is not responding', 'Start n3'],
  ['ffff-', 0, 'n5 is not responding', 'tolerates 1 more failure'],
  ['nn-', 1, 'Electing a leader', ''],
  ['nn-', 6, 'No leader', '2 of 3 voting members'],
  ['n--l', 1, 'No quorum', 'Start n2 or n3.'],
  ['n----', 1, 'No quorum', 'Start at least 2 of n2, n3, n4 and n5.'],
])('members %s after %i polls without a leader: %s', (letters, polls, title, text) => {
  const notice = assessCluster(status(letters), polls);
  expect(notice?.title).toBe(title);
  expect(JSON.stringify(notice ?? '')).toContain(text);
});
