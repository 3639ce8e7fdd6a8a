/** Tests how many local and forwarded commands the leader proposes in one turn. */
import { expect, test } from 'vitest';
import { entryPayloadBytesMax } from '../../../src/base/limits.ts';
import { encodeCommand } from '../../../src/core/store/commands/codec.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import { NodeHarness } from './harness.ts';

const count = 5;
/** A put so large that two do not fit in one entry. */
const large: Command = {
  type: 'put',
  key: Buffer.from('a'),
  value: Buffer.alloc(entryPayloadBytesMax * 0.6),
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
};

function propose({ node }: NodeHarness): void {
  for (let n = 0; n < count; n++) node.enqueue({ type: 'propose', command: large, timeoutMs: 5_000, reply: () => {} });
}

function forward({ node }: NodeHarness): void {
  const commands = Array.from({ length: count }, (_, n) =>
    encodeCommand({ origin: { member: 2n, boot: 1, seq: n + 1 }, command: large }),
  );
  const envelope = { from: 2n, to: 1n, term: node.raft.term, boot: 1 };
  node.enqueue({ type: 'message', message: { type: 'forwardCommands', ...envelope, batch: 1, commands } });
}

test.each([
  ['its own clients', [propose]],
  ['a follower', [forward]],
  ['both', [propose, forward]],
])('large commands from %s are proposed at one entry per source and turn', (_, senders) => {
  const harness = new NodeHarness().lead().ack();
  for (const send of senders) send(harness);
  for (let turn = 1; turn <= count; turn++) {
    const before = harness.node.raft.lastIndex;
    harness.wakeDelays.length = 0;
    harness.node.turn(harness.nowMs);
    expect(harness.node.raft.lastIndex - before).toBe(senders.length);
    expect(harness.wakeDelays.includes(0)).toBe(turn < count);
  }
});
