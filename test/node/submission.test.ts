/** How much of its clients' and followers' commands a leader packs in one turn. */
import { expect, test } from 'vitest';
import { entryPayloadBytesMax } from '../../src/base/limits.ts';
import { encodeCommand } from '../../src/state/codec.ts';
import type { Command } from '../../src/state/command.ts';
import { LoneNode } from './lone-node.ts';

const count = 5;
/** Two of them do not fit one entry. */
const large: Command = {
  type: 'put',
  key: Buffer.from('a'),
  value: Buffer.alloc(entryPayloadBytesMax * 0.6),
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
};

function ask({ node }: LoneNode): void {
  for (let n = 0; n < count; n++) node.enqueue({ type: 'propose', command: large, timeoutMs: 5_000, reply: () => {} });
}

function forward({ node }: LoneNode): void {
  const commands = Array.from({ length: count }, (_, n) =>
    encodeCommand({ origin: { member: 2n, boot: 1, seq: n + 1 }, command: large }),
  );
  const envelope = { from: 2n, to: 1n, term: node.raft.term, boot: 1 };
  node.enqueue({ type: 'message', message: { type: 'forwardCommands', ...envelope, batch: 1, commands } });
}

test.each([
  ['its own clients', [ask]],
  ['a follower', [forward]],
  ['both', [ask, forward]],
])('many large commands of %s go an entry a turn each, and ask for the next turn', (_, senders) => {
  const lone = new LoneNode().lead().ack();
  for (const send of senders) send(lone);
  for (let turn = 1; turn <= count; turn++) {
    const before = lone.node.raft.lastIndex;
    lone.alarms.length = 0;
    lone.node.turn(lone.nowMs);
    expect(lone.node.raft.lastIndex - before).toBe(senders.length);
    expect(lone.alarms.includes(0)).toBe(turn < count);
  }
});
