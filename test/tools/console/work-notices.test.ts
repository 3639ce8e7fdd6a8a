/** Tests the notices about the applications' problems. */
import { expect, test } from 'vitest';
import { workNotices } from '../../../src/tools/console/notices.ts';

test('the notice for further jobs is an error if one of those jobs has an error', () => {
  const lock = { name: 'once:j', holders: [], waiters: [] };
  const jobs = ['running', 'running', 'running', 'overdue'].map((status, index) => {
    const name = `j${index}`;
    return { namespace: '', name, fullName: name, status, isRunningLong: true, runs: [], pauses: [], lock };
  });
  const notices = workNotices({ locks: [], jobs, groups: [], nowMs: 0 });
  expect(notices.map(({ severity }) => severity)).toEqual(['warning', 'warning', 'error']);
});
