/** Publishing a member's name and client URLs. */
import { expect, it } from 'vitest';
import type { MemberEntry } from '../../../src/server/api/member.ts';
import { publish } from '../../../src/server/bootstrap/publish.ts';
import { readConfig } from '../../../src/server/config/config.ts';
import type { Logger } from '../../../src/server/log/logger.ts';

const self = 7n;
const urls = ['http://127.0.0.1:2379'];
const entry = (id: bigint, name: string): MemberEntry => ({
  id,
  name,
  clientUrls: name === '' ? [] : urls,
  peerUrls: [],
  isLearner: false,
});

/** Publishes the name `n1` after `failures` failed attempts. Returns the proposals and warnings. */
async function runPublish(members: readonly MemberEntry[], failures = 0, isStopping = () => false) {
  const read = readConfig(['--name=n1'], {});
  if (read.type !== 'run') throw new Error(JSON.stringify(read));
  const proposed: unknown[] = [];
  const warned: string[] = [];
  const log = { info: () => undefined, warn: (text: string) => warned.push(text) } as unknown as Logger;
  let left = failures;
  const member = {
    barrier: () => (left-- > 0 ? Promise.reject(new Error('no leader')) : Promise.resolve()),
    members: () => members,
    propose: (command: unknown) => {
      proposed.push(command);
      return Promise.resolve({ ok: true } as never);
    },
  };
  const known = await publish({ config: read.config, self, member, log }, isStopping);
  return { known, proposed, warned };
}

it('proposes nothing if the attributes are unchanged', async () => {
  expect(await runPublish([entry(self, 'n1')])).toEqual({ known: true, proposed: [], warned: [] });
});

it('retries until there is a leader, and does not warn at the first publication', async () => {
  const { known, proposed, warned } = await runPublish([entry(self, '')], 2);
  expect([known, warned]).toEqual([true, []]);
  expect(proposed).toEqual([{ type: 'publish', member: self, name: 'n1', clientUrls: urls }]);
});

it('warns about a changed name, and keeps the old one if another member has the new', async () => {
  const renamed = await runPublish([entry(self, 'old'), entry(8n, 'n2')]);
  expect(renamed.warned).toEqual(['--name: this member was renamed from old to n1']);
  expect(await runPublish([entry(self, 'n2'), entry(8n, 'n1')])).toEqual({
    known: true,
    proposed: [],
    warned: ['--name: n1 is another member, so this one remains n2'],
  });
});

it('gives up when the member stops', async () => {
  expect(await runPublish([], 0, () => true)).toEqual({ known: false, proposed: [], warned: [] });
});
