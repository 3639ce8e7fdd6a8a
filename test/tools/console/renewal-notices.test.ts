/** Tests the notices about holders that have missed their renewals. */
import { expect, test } from 'vitest';
import { renewalNotices } from '../../../src/tools/console/notices.ts';

test('if many jobs have late holders, the last notice leads to the jobs', () => {
  const ids = [1n, 2n, 3n, 4n];
  const jobs = ids.map((lease) => {
    const holder = { key: Buffer.from(`once:j${lease}/${lease}-0`), lease, token: lease, host: 'h' };
    const lock = { name: `once:j${lease}`, holders: [holder], waiters: [] };
    return { namespace: '', name: `j${lease}`, fullName: `j${lease}`, lock };
  });
  const leases = ids.map((id) => ({ id: String(id), ttl_ms: '1', granted_ttl_ms: '9000' }));
  expect(renewalNotices({ locks: [], jobs }, { leases }, 0, false).at(-1)?.link?.text).toBe('Open the jobs');
});
