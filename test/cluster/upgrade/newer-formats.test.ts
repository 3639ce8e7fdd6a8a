/** Data of a later release is refused, and left unchanged. */
import { createHash } from 'node:crypto';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { tempDir } from '../../support/temp.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { readCurrent } from './contents.ts';
import { startUntilTestEnds } from './fixture.ts';
import { newerFormat, newerFormats, raiseMembers, writeNewerSnapshot } from './newer-formats.ts';
import { freeSpec, listFiles, memberWithFlags, putIntoBackend, startAndWait } from './recorded-member.ts';

function hashFiles(folder: string): string[] {
  const hash = (name: string) => createHash('sha256').update(readFileSync(join(folder, name)));
  return listFiles(folder).map((name) => `${name} ${hash(name).digest('hex')}`);
}

test('a directory with any part in a newer format is refused and left unchanged', { timeout: 300_000 }, async () => {
  const folder = tempDir('leasehold-newer-');
  const member = memberWithFlags(await freeSpec(folder));
  await startUntilTestEnds(member);
  await putIntoBackend(member, member.dataDir, 'key');
  await member.stop('SIGTERM');
  cpSync(member.dataDir, join(folder, 'kept'), { recursive: true });
  for (const [what, raise] of Object.entries(newerFormats)) {
    await raise(member);
    const stored = hashFiles(join(member.dataDir, 'member'));
    rmSync(member.logFile);
    member.start();
    expect(await member.exited, what).toBe('exit code 1');
    expect(member.logTail(), what).toContain('start the leasehold that wrote it');
    expect(hashFiles(join(member.dataDir, 'member')), what).toEqual(stored);
    rmSync(member.dataDir, { recursive: true });
    cpSync(join(folder, 'kept'), member.dataDir, { recursive: true });
  }
  raiseMembers(member);
  await startAndWait(member);
  const { keys } = await readCurrent(member, 1);
  expect(keys, 'a newer MEMBERS file is ignored').toEqual([expect.stringContaining('key = the value of key (')]);
});

test('a snapshot file in a newer format is refused and left unchanged', async () => {
  const path = join(tempDir('leasehold-newer-'), 'snapshot');
  writeNewerSnapshot(path);
  const file = readFileSync(path);
  const { code, err } = await runLeasectl(['snapshot', 'status', path]);
  expect(code).toBeGreaterThan(0);
  expect(err).toContain(`format ${newerFormat}`);
  expect(readFileSync(path)).toEqual(file);
});
