/** Tests the brief wait of serializable reads (docs/internals/follower-commit.md). */

import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Scheduler } from '../../src/platform/scheduler.ts';
import { whenReadable } from '../../src/server/api/kv/read.ts';
import { LocalMember } from '../../src/server/local-member.ts';
import { commandEntry, NodeHarness } from '../core/node/harness.ts';
import { put } from '../core/state/support/commands.ts';

/** A follower that is writing a put to its WAL. `read` records the number of keys that a serializable read sees. */
function followerWithPendingWrite() {
  const harness = new NodeHarness().follow(2, [], 1);
  harness.autoSync = false;
  harness.follow(2, [commandEntry(2, 2, put('a', '1'), 2n, 1)], 1);
  const timers = [];
  const after = (ms, fire) => {
    timers.push({ ms, fire });
    return { cancel: () => undefined };
  };
  const member = new LocalMember(harness.node, { scheduler: new Scheduler(), clock: { after, nowMs: () => 0 } });
  const seen = [];
  const read = () => whenReadable(member, { peer: 'client' }, true, () => seen.push(member.state.keyCount));
  const announce = () =>
    harness.node.enqueue({ type: 'message', message: { type: 'durableIndex', from: 2n, to: 1n, term: 2, index: 2 } });
  return { harness, timers, seen, read, announce };
}

test('a read does not wait for another member', async () => {
  const { seen, read } = followerWithPendingWrite();
  read();
  await expect.poll(() => seen).toEqual([0]);
});

test('a read waits for a queued announcement and for the sync', async () => {
  const { harness, seen, read, announce } = followerWithPendingWrite();
  announce();
  read();
  harness.turn();
  await setImmediate();
  harness.sync().turn();
  await expect.poll(() => seen).toEqual([1]);
});

test('a read waits only 5 ms for a hung disk', async () => {
  const { harness, timers, seen, read, announce } = followerWithPendingWrite();
  announce();
  harness.turn();
  read();
  timers.find(({ ms }) => ms === 5).fire();
  await expect.poll(() => seen).toEqual([0]);
});
