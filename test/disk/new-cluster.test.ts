/** @module-tag slow */
import { cpSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type DataPaths, dataPaths } from '../../src/disk/data-paths.ts';
import { makeNewCluster, noteForced, wasForced } from '../../src/disk/new-cluster.ts';
import { isTold } from '../../src/raft/membership.ts';
import { encodeMembership, type Membership } from '../../src/store/membership.ts';
import { scratchDirectory } from './scratch.ts';
import {
  boot,
  entryAt,
  freshMember,
  generationOf,
  logs,
  machineAt,
  memberId,
  membership,
  run,
  writeLog,
} from './small-member.ts';

const last = 43;
const alone: Membership = {
  configuration: { voters: [memberId], learners: [] },
  members: membership.membership.members.filter(({ id }) => id === memberId),
  change: { number: 2, rising: [], origin: { member: 0n, boot: 0, seq: 0 } },
};

/** The state after entries 1 … `last` and a list that has this member alone. */
function expectedDigest(): string {
  const machine = machineAt(last);
  machine.apply({ index: last + 1, term: 1, kind: 'configuration', payload: encodeMembership(alone) });
  return machine.digest();
}

/** Boots, and checks that all of the directory is of the new cluster. */
async function expectNew(paths: DataPaths): Promise<void> {
  const { identity, entries, machine, disks, hardState, membership: listed } = await boot(paths);
  expect(identity).toMatchObject({ memberId, dataFormat: 2 });
  expect(identity.clusterId).not.toBe(membership.clusterId);
  expect(isTold(membership.clusterId, identity.clusterId)).toBe(true);
  expect(entries.at(-1)).toMatchObject({ index: last + 1, kind: 'configuration' });
  expect(hardState.commit).toBeGreaterThanOrEqual(machine.appliedIndex);
  for (const entry of entries) if (entry.index > machine.appliedIndex) machine.apply(entry);
  expect(machine.digest()).toBe(expectedDigest());
  await disks.close();
  // A kill before MEMBERS is written leaves the old one, until the new list is applied.
  expect([alone.configuration, membership.membership.configuration]).toContainEqual(listed.configuration);
}

test.each([
  ['a log that is whole, and no image', { imageEvery: 1_000, dropLog: false }],
  ['an image, and a log that begins behind it', { imageEvery: 7, dropLog: true }],
])('the last member becomes a cluster with everything up to the end of its log: %s', async (_what, how) => {
  const paths = await freshMember();
  await run(paths, { upTo: last, ...how });
  const made = await makeNewCluster(paths, { logs });
  expect(made).toMatchObject({ formerId: membership.clusterId, index: last + 1, term: 1 });
  expect(made?.former.map(({ name }) => name)).toEqual(['n2', 'n3']);
  expect((await readdir(paths.member)).sort()).toEqual(['IDENTITY', 'MARKS', 'MEMBERS', 'PEERS', 'gen-2']);
  await expectNew(paths);
  const again = await boot(paths);
  expect(again.membership.configuration).toEqual(alone.configuration);
  await again.disks.close();
  expect(await makeNewCluster(paths, { logs })).toBeUndefined();
  await expectNew(paths);
});

test('a kill at any step leaves the old cluster or the new one, whole, and a second try completes it', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: last, imageEvery: 10 });
  const steps: string[] = [];
  const copyRoot = await scratchDirectory();
  const copyOf = (at: number): string => join(copyRoot, String(at));
  const seam = (step: string): void => {
    cpSync(paths.root, copyOf(steps.length), { recursive: true });
    steps.push(step);
  };
  await makeNewCluster(paths, { logs, seam });
  const commit = steps.lastIndexOf('rename');
  expect(commit).toBeGreaterThan(3);
  for (const [at, step] of steps.entries()) {
    const found = dataPaths(copyOf(at));
    if (at > commit) await expectNew(found);
    const { identity, entries, machine, disks } = await boot(found);
    await disks.close();
    if (at <= commit) {
      expect(identity.clusterId, step).toBe(membership.clusterId);
      for (const entry of entries) if (entry.index > machine.appliedIndex) machine.apply(entry);
      expect(machine.digest(), step).toBe(machineAt(last).digest());
    }
    const made = await makeNewCluster(found, { logs });
    expect(made === undefined, step).toBe(at > commit);
    await expectNew(found);
  }
});

test('an unfinished change of members in the log does not count, and its number is passed', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: last - 1, imageEvery: 10 });
  const { disks } = await boot(paths);
  const change = { number: 5, rising: [], origin: { member: memberId, boot: 1, seq: 1 } };
  const payload = encodeMembership({ ...membership.membership, change });
  await writeLog(disks, { hardState: undefined, entries: [{ index: last, term: 1, kind: 'configuration', payload }] });
  await disks.close();
  expect(await makeNewCluster(paths, { logs })).toMatchObject({ index: last + 1 });
  const again = await boot(paths);
  expect(again.membership).toMatchObject({ configuration: alone.configuration, change: { number: 6 } });
  await again.disks.close();
});

test('a member whose state is lost, or that was removed, is left as it is', async () => {
  const lost = await freshMember();
  await run(lost, { upTo: last, imageEvery: 7, dropLog: true });
  await rm(generationOf(lost).image, { recursive: true });
  await expect(makeNewCluster(lost, { logs })).rejects.toThrow('it has no whole state; use another member, or');

  const removed = await freshMember();
  const { disks } = await boot(removed);
  const [, ...others] = membership.membership.members;
  const voters = others.map(({ id }) => id);
  const change = { number: 2, rising: [], origin: { member: 8n, boot: 1, seq: 1 } };
  const payload = encodeMembership({ configuration: { voters, learners: [] }, members: others, change });
  await writeLog(disks, { hardState: undefined, entries: [{ ...entryAt(2), kind: 'configuration', payload }] });
  await disks.close();
  await expect(makeNewCluster(removed, { logs })).rejects.toThrow("it is not on its cluster's list; `leasehold");
  const { identity, disks: kept } = await boot(removed);
  await kept.close();
  expect(identity.clusterId).toBe(membership.clusterId);
});

test('the flag is noted for the next start, and forgotten by a start without it', async () => {
  const paths = await freshMember();
  const seen: boolean[] = [];
  for (const isForced of [false, true, true, false, false]) {
    await noteForced(paths, isForced);
    seen.push(await wasForced(paths));
  }
  expect(seen).toEqual([false, true, true, false, false]);
});
