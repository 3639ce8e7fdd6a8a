/** Responses to HashKV at revision 3, after a compaction at that revision. */
import { expect, test } from 'vitest';
import { mayHashDiffer } from './known-differences.ts';

const header = { revision: '47' };
const ours = { header, compactRevision: '3' };

test('etcd may report the previous compaction, even one at revision 0, which proto3 omits', () => {
  expect(mayHashDiffer({ header, compactRevision: '-1' }, ours)).toBe(true);
  expect(mayHashDiffer({ header, compactRevision: '2' }, ours)).toBe(true);
  expect(mayHashDiffer({ header }, ours)).toBe(true);
});

test('a later compaction, another revision and an error are reported as differences', () => {
  expect(mayHashDiffer({ header, compactRevision: '4' }, ours)).toBe(false);
  expect(mayHashDiffer({ header: { revision: '48' }, compactRevision: '2' }, ours)).toBe(false);
  const future = { code: 11, text: 'etcdserver: mvcc: required revision is a future revision' };
  const compacted = { code: 11, text: 'etcdserver: mvcc: required revision has been compacted' };
  expect(mayHashDiffer(future, compacted)).toBe(false);
});
