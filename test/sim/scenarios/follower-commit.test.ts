import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { BackendMaintenance } from '../../../src/server/maintenance/backend.ts';
import { del, put } from '../../core/state/support/commands.ts';
import {
  disarmThroughFollower,
  forwardedInMinority,
  leaderLearnsLast,
  oneRoundTrip,
  readIndexIsReplaced,
  start,
} from './follower-commit.ts';
import { renewedBeforeLeaderGrants } from './renewal.ts';
import { callAndWait, grant } from './steps.ts';

test('writes, reads and renewals take one round trip through every member', () => oneRoundTrip(1));
test('other members see what a follower has acknowledged before the leader knows', () => leaderLearnsLast(1));
test('a read ends although the entry at its read index is replaced', () => readIndexIsReplaced(1));
test('the leader accepts writes as soon as a follower has acknowledged a disarm', () => disarmThroughFollower(1));
test('among five voters, a forwarded renewal needs a round', () => forwardedInMinority(1));
test('a renewal waits for its grant, but not for the long command after it', () => renewedBeforeLeaderGrants(1));

test('quota that a delete through a follower has freed is available on the leader', () => {
  const { sim, leader, follower } = start(1);
  for (const { node } of sim.members) node.options.quotaBytes = 100_000;
  sim.run(1_000);
  const send = (member, command) => callAndWait(sim, member, { type: 'command', command, serverId: false }).result;
  send(leader, put('a', 'x'.repeat(60_000)));
  send(follower, del('a'));
  expect(send(leader, put('b', 'x'.repeat(60_000)))).toMatchObject({ outcome: { ok: true } });
});

test('a backup of the leader includes what a follower has acknowledged', async () => {
  const { sim, leader, follower } = start(1);
  let leases = 0;
  const openSnapshotFile = () => {
    leases = leader.node.machine.lessor.count;
    return { chunks: () => [] };
  };
  // With a damaged backend, the backup comes from memory at once.
  const deps = { storage: { current: { damage: 'damaged' } }, repair: { openSnapshotFile } };
  const maintenance = new BackendMaintenance(leader.node, deps);
  grant(sim, follower, 1n, 60_000);
  const saved = maintenance.snapshot(5_000);
  await setImmediate();
  sim.run(100);
  await saved;
  expect(leases).toBe(1);
});
