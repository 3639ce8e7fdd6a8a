/** Observes scrubbing and repairs of a member process. */
import { readIdentity } from '../../../src/storage/datadir/identity.ts';
import { dataPaths, type GenerationPaths, generationPaths, memberPaths } from '../../../src/storage/datadir/paths.ts';
import { type MemberProcess, metric } from '../../launcher/member-process.ts';

const timeoutMs = 120_000;

/** Rejects if the member exits first. */
export async function waitFor(
  member: MemberProcess,
  description: string,
  condition: () => boolean | Promise<boolean>,
  pollMs = 100,
): Promise<void> {
  await member.until(condition, description, timeoutMs, pollMs);
}

/** Waits for a pass that begins after this call, and for the repair of what it finds. */
export async function untilScrubbed(member: MemberProcess): Promise<void> {
  for (let passes = 0; passes < 2; passes++) {
    const now = Date.now() / 1_000;
    await waitFor(
      member,
      'a scrub',
      async () =>
        ((await metric(member, 'leasehold_disk_scrub_last_completed_timestamp_seconds', timeoutMs)) ?? 0) > now,
    );
  }
  await waitFor(
    member,
    'the end of its repair',
    async () => (await metric(member, 'leasehold_disk_damaged', timeoutMs)) === 0,
  );
}

/** The member's current generation, or a later one. */
export async function readGeneration({ dataDir }: MemberProcess, ahead = 0): Promise<GenerationPaths> {
  const { member } = dataPaths(dataDir);
  return generationPaths(member, (await readIdentity(memberPaths(member).identity)).generation + ahead);
}
