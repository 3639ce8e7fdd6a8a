/** @module-tag slow */
import { cpSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { matchesConfiguredId } from '../../src/core/raft/confchange/bootstrap.ts';
import { encodeMembership, type Membership } from '../../src/core/raft/confchange/membership.ts';
import { recoveryEntry } from '../../src/core/store/commands/recovery-entry.ts';
import { disownMember } from '../../src/storage/datadir/member.ts';
import { type DataPaths, dataPaths } from '../../src/storage/datadir/paths.ts';
import { convertToNewCluster, recordForced, wasForced } from '../../src/storage/force-new-cluster.ts';
import { scratchDirectory } from './scratch.ts';
import {
  boot,
  entryAt,
  freshMember,
  machineAt,
  memberGeneration,
  memberId,
  membership,
  run,
  walProvider,
  writeLog,
} from './test-member.ts';

const last = 43;
const soleMembership: Membership = {
  configuration: { voters: [memberId], learners: [] },
  members: membership.membership.members.filter(({ id }) => id === memberId),
  change: {
    number: 2,
    autoPromote: [],
    origin: { member: 0n, boot: 0, seq: 0 },
    formerClusters: [membership.clusterId],
  },
};

/** Returns the digest after entries 1 … `last`, a configuration with only this member, and a recovery entry. */
function expectedDigest(): string {
  const machine = machineAt(last);
  machine.apply({ index: last + 1, term: 1, kind: 'configuration', payload: encodeMembership(soleMembership) });
  machine.apply(recoveryEntry(last + 2, 1));
  return machine.digest();
}

/** Boots the member and checks that it belongs entirely to the new cluster. */
async function expectNewCluster(paths: DataPaths): Promise<void> {
  const { identity, entries, machine, storage, hardState, membership: listed } = await boot(paths);
  expect(identity).toMatchObject({ memberId, dataFormat: 8 });
  expect(identity.clusterId).not.toBe(membership.clusterId);
  expect(matchesConfiguredId(membership.clusterId, identity.clusterId)).toBe(true);
  expect(entries.at(-2)).toMatchObject({ index: last + 1, kind: 'configuration' });
  expect(hardState.commit).toBeGreaterThanOrEqual(machine.appliedIndex);
  for (const entry of entries) if (entry.index > machine.appliedIndex) machine.apply(entry);
  expect(machine.digest()).toBe(expectedDigest());
  await storage.close();
  // A kill before MEMBERS is written leaves the old one, until the new list is applied.
  expect([soleMembership.configuration, membership.membership.configuration]).toContainEqual(listed.configuration);
}

test.each([
  ['a complete WAL and an empty backend', { backendEvery: 1_000, dropLog: false }],
  ['a backend and a trimmed WAL', { backendEvery: 7, dropLog: true }],
])('the surviving member forms a new cluster with its whole log: %s', async (_name, options) => {
  const paths = await freshMember();
  await run(paths, { upTo: last, ...options });
  const result = await convertToNewCluster(paths, { walProvider });
  expect(result).toMatchObject({ formerId: membership.clusterId, index: last + 1, term: 1 });
  expect(result?.former.map(({ name }) => name)).toEqual(['n2', 'n3']);
  expect((await readdir(paths.member)).sort()).toEqual(['IDENTITY', 'MARKS', 'MEMBERS', 'PEERS', 'gen-2']);
  await expectNewCluster(paths);
  const again = await boot(paths);
  expect(again.membership.configuration).toEqual(soleMembership.configuration);
  await again.storage.close();
  expect(await convertToNewCluster(paths, { walProvider })).toBeUndefined();
  await expectNewCluster(paths);
});

test('a crash at any step leaves the old or the new cluster intact, and a retry completes', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: last, backendEvery: 10 });
  const steps: string[] = [];
  const copyRoot = await scratchDirectory();
  const copyPath = (i: number): string => join(copyRoot, String(i));
  const hook = (step: string): void => {
    cpSync(paths.root, copyPath(steps.length), { recursive: true });
    steps.push(step);
  };
  await convertToNewCluster(paths, { walProvider, hook });
  const commit = steps.lastIndexOf('rename');
  expect(commit).toBeGreaterThan(3);
  for (const [i, step] of steps.entries()) {
    const found = dataPaths(copyPath(i));
    if (i > commit) await expectNewCluster(found);
    const { identity, entries, machine, storage } = await boot(found);
    await storage.close();
    if (i <= commit) {
      expect(identity.clusterId, step).toBe(membership.clusterId);
      for (const entry of entries) if (entry.index > machine.appliedIndex) machine.apply(entry);
      expect(machine.digest(), step).toBe(machineAt(last).digest());
    }
    const result = await convertToNewCluster(found, { walProvider });
    expect(result === undefined, step).toBe(i > commit);
    await expectNewCluster(found);
  }
});

test('an uncommitted membership change is superseded by a higher version', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: last - 1, backendEvery: 10 });
  const { storage } = await boot(paths);
  const change = { number: 5, autoPromote: [], origin: { member: memberId, boot: 1, seq: 1 } };
  const payload = encodeMembership({ ...membership.membership, change });
  await writeLog(storage, {
    hardState: undefined,
    entries: [{ index: last, term: 1, kind: 'configuration', payload }],
  });
  await storage.close();
  expect(await convertToNewCluster(paths, { walProvider })).toMatchObject({ index: last + 1 });
  const again = await boot(paths);
  expect(again.membership).toMatchObject({ configuration: soleMembership.configuration, change: { number: 6 } });
  await again.storage.close();
});

test('a member whose history has diverged still boots, but is rejected', async () => {
  const paths = await freshMember();
  const first = await boot(paths);
  disownMember(paths, 'a conflict at index 7', first.identity, 'diverged');
  await first.storage.close();
  await expect(convertToNewCluster(paths, { walProvider })).rejects.toThrow('run leasehold restore on this directory');
  const again = await boot(paths);
  await again.storage.close();
  expect(again.divergence).toBe('a conflict at index 7');
});

test('a member that lost its state or was removed is rejected', async () => {
  const lost = await freshMember();
  await run(lost, { upTo: last, backendEvery: 7, dropLog: true });
  await rm(memberGeneration(lost).backend, { recursive: true });
  await expect(convertToNewCluster(lost, { walProvider })).rejects.toThrow(
    'its state is incomplete; use another member, or',
  );

  const removed = await freshMember();
  const { storage } = await boot(removed);
  const [, ...others] = membership.membership.members;
  const voters = others.map(({ id }) => id);
  const change = { number: 2, autoPromote: [], origin: { member: 8n, boot: 1, seq: 1 } };
  const payload = encodeMembership({ configuration: { voters, learners: [] }, members: others, change });
  await writeLog(storage, { hardState: undefined, entries: [{ ...entryAt(2), kind: 'configuration', payload }] });
  await storage.close();
  await expect(convertToNewCluster(removed, { walProvider })).rejects.toThrow(
    'it is not in the member list; `leasehold',
  );
  const { identity, storage: reopened } = await boot(removed);
  await reopened.close();
  expect(identity.clusterId).toBe(membership.clusterId);
});

test('the flag is recorded, and is cleared by a start without it', async () => {
  const paths = await freshMember();
  const seen: boolean[] = [];
  for (const isForced of [false, true, true, false, false]) {
    await recordForced(paths, isForced);
    seen.push(await wasForced(paths));
  }
  expect(seen).toEqual([false, true, true, false, false]);
});
