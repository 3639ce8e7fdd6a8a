/** `leasehold restore` reads the backups and the data directories that earlier commits wrote. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { restore } from '../support/restored-cluster.ts';
import { type Contents, readCurrent } from './contents.ts';
import { startUntilTestEnds, unpackForTest } from './fixture.ts';
import { asRoot, freeSpec, memberWithFlags } from './recorded-member.ts';
import { archived, recordings } from './recordings.ts';

const bump = 1_000;
const sources = [
  ...recordings
    .filter(({ hasBackup }) => hasBackup)
    .map((each) => ({ ...each, kind: 'backup', path: archived.backup })),
  ...recordings.map((each) => ({ ...each, kind: 'directory', path: archived.dataDir })),
];

/** A backup has etcd's format, which stores whole seconds. */
function roundUpTtls({ leases, extras }: Contents): readonly string[] {
  if (extras === undefined) return leases;
  const ttlMsOf = (id: string) => Number(extras.leases.find((line) => line.startsWith(`${id} `)).split(' ')[2]);
  return leases.map((line) => line.replace(/^(\d+) for \d+/, (_, id) => `${id} for ${Math.ceil(ttlMsOf(id) / 1_000)}`));
}

test.for(sources)('the $kind of $name restores whole', { timeout: 300_000 }, async (source) => {
  const { folder, contents } = unpackForTest(source);
  const member = memberWithFlags(await freeSpec(folder, 'restored'));
  const result = restore(join(folder, source.path), ...member.flags, `--bump-revision=${bump}`);
  expect(result.code, result.err).toBe(0);
  await startUntilTestEnds(member);
  const { revision, keys, auth } = contents;
  const leases = source.kind === 'backup' ? roundUpTtls(contents) : contents.leases;
  const restored = await readCurrent(asRoot(member, source.format), source.format);
  const expected = expect.toSatisfy((found) => found >= revision + bump);
  expect(restored).toEqual({ revision: expected, keys, leases, auth });
});
