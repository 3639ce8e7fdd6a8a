/** Unpacked recordings and their members, which end with the test. */
import { rmSync } from 'node:fs';
import { onTestFinished } from 'vitest';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { tempDir } from '../../support/temp.ts';
import { startAndWait } from './recorded-member.ts';
import { type Expected, type Recording, unpackRecording } from './recordings.ts';

export function unpackForTest(recording: Recording): Expected & { readonly folder: string } {
  const folder = tempDir('leasehold-recorded-');
  // A WAL takes up to 100 MB, so it is not kept until the end of the test file.
  onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return { folder, ...unpackRecording(recording, folder) };
}

export async function startUntilTestEnds(member: MemberProcess): Promise<void> {
  onTestFinished(() => member.stop('SIGKILL'));
  await startAndWait(member);
}
