/** A member opens the data that earlier commits wrote in each format. `recordings.ts` lists it. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { newestDataFormat } from '../../../src/base/data-format.ts';
import { firstFormats, passwords, post, readContents } from './contents.ts';
import { startUntilTestEnds, unpackForTest } from './fixture.ts';
import {
  asRoot,
  freeSpec,
  isStoredIn,
  isWalTruncated,
  listInClusterFile,
  memberWithClusterFile,
  memberWithFlags,
  putIntoBackend,
  readDataFormat,
  removedName,
  startAndWait,
  walOnlyText,
} from './recorded-member.ts';
import { archived, recordings } from './recordings.ts';

const timeout = 300_000;

test('every data format has a recording', () => {
  const formats = Array.from({ length: newestDataFormat }, (_, i) => i + 1);
  expect([...new Set(recordings.map(({ format }) => format))]).toEqual(formats);
});

test.for(recordings)('$name opens whole, takes writes, and opens again', { timeout }, async (recording) => {
  const { format } = recording;
  const { folder, peerPort, contents } = unpackForTest(recording);
  const spec = { ...(await freeSpec(folder)), knownPeerPort: peerPort };
  expect(readDataFormat(spec.dataDir)).toBe(format);
  // Neither the WAL nor the backend has all the data.
  expect(isWalTruncated(spec.dataDir)).toBe(true);
  expect(isStoredIn(spec.dataDir, 'log', walOnlyText)).toBe(true);
  expect(isStoredIn(spec.dataDir, 'image', walOnlyText)).toBe(false);

  const clusterFile = join(folder, archived.clusterFile);
  const hasClusterFile = format >= firstFormats.removedNames;
  if (hasClusterFile) listInClusterFile(clusterFile, [spec]);
  const member = hasClusterFile ? memberWithClusterFile(spec, clusterFile) : memberWithFlags(spec);
  await startUntilTestEnds(member);
  const root = asRoot(member, format);
  const opened = await readContents(root, format, contents.revision);
  // The revision moves up to the clock at each start.
  const expectRevision = (before) => expect.toSatisfy((now) => now >= before);
  expect(opened).toEqual({ ...contents, revision: expectRevision(contents.revision) });

  await putIntoBackend(root, spec.dataDir, 'new', 40);
  // The revoke deletes keys that the old program attached.
  await post(root, 'v3/lease/revoke', { ID: 20 });
  const revision = opened.revision + 1;
  const written = await readContents(root, format);
  expect(written.revision).toBe(revision + 1);
  expect(written.keys).toEqual(
    [
      ...contents.keys.filter((line) => !line.endsWith('lease 20)')),
      `new = the value of new (created ${revision}, modified ${revision}, version 1, lease 40)`,
    ].sort(),
  );
  const revoked = contents.keys.filter((line) => line.endsWith('lease 20)'));
  expect(written.events.slice(0, -1 - revoked.length)).toEqual(contents.events);

  await member.stop('SIGKILL');
  await startAndWait(member);
  const reopened = await readContents(asRoot(member, format), format, written.revision);
  expect(reopened, 'after a restart').toEqual({ ...written, revision: expectRevision(written.revision) });

  if (format >= firstFormats.users) {
    const anonymous = { endpoint: member.endpoint, tls: member.tls };
    const logIn = (name: string, password: string) => post(anonymous, 'v3/auth/authenticate', { name, password });
    for (const name of ['backend', 'tail']) expect(await logIn(name, passwords.reader)).toHaveProperty('token');
    await expect(logIn('tail', passwords.root)).rejects.toThrow('authentication failed');
  }
});

test.for(recordings.filter(({ format }) => format >= firstFormats.removedNames))(
  'the name that was removed in $name cannot return',
  { timeout },
  async (recording) => {
    const { folder } = unpackForTest(recording);
    const clusterFile = join(folder, archived.clusterFile);
    const spec = await freeSpec(folder);
    const removedSpec = await freeSpec(folder, removedName);
    listInClusterFile(clusterFile, [spec, removedSpec]);
    await startUntilTestEnds(memberWithClusterFile(spec, clusterFile));
    const removed = memberWithClusterFile(removedSpec, clusterFile);
    onTestFinished(() => removed.stop('SIGKILL'));
    removed.start();
    expect(await removed.exited).toBe('exit code 1');
    expect(removed.logTail()).toContain(`an operator has removed ${removedName}`);
  },
);
