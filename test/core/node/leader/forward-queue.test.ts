import { expect, test } from 'vitest';
import { forwardBatchesRememberedMax, forwardedBytesMax, forwardedCommandsMax } from '../../../../src/base/limits.ts';
import { ForwardQueue } from '../../../../src/core/node/leader/forward-queue.ts';
import type { ForwardCommands } from '../../../../src/core/node/peer-message.ts';
import { encodeCommand } from '../../../../src/core/store/commands/codec.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';

const self = 1n;
const from = 2n;
const revoke: Command = { type: 'revoke', id: 9n };
const neverFull = (): boolean => false;
const isMember = (): boolean => true;

function batch(
  number: number,
  changes: Partial<ForwardCommands> = {},
  seqs: readonly number[] = [number],
): ForwardCommands {
  const boot = changes.boot ?? 1;
  const commands = seqs.map((seq) => encodeCommand({ origin: { member: from, boot, seq }, command: revoke }));
  return { type: 'forwardCommands', from, to: self, term: 5, boot, batch: number, commands, ...changes };
}

test('each batch is accepted once, and only by the leader of its term', () => {
  const forwards = new ForwardQueue(isMember);
  expect(forwards.accept(batch(1), self, undefined, neverFull)).toEqual([]);
  expect(forwards.accept(batch(1), self, 6, neverFull)).toEqual([]);
  expect(forwards.queued()).toHaveLength(0);
  forwards.accept(batch(1), self, 5, neverFull);
  forwards.accept(batch(1), self, 5, neverFull);
  expect(forwards.queued()).toHaveLength(1);
  forwards.accept(batch(3), self, 5, neverFull);
  forwards.accept(batch(2), self, 5, neverFull);
  forwards.accept(batch(2), self, 5, neverFull);
  expect(forwards.queued()).toHaveLength(3);
  forwards.accept(batch(1, { boot: 2 }), self, 5, neverFull);
  expect(forwards.queued()).toHaveLength(4);
  forwards.accept(batch(9, { boot: 1 }), self, 5, neverFull);
  expect(forwards.queued()).toHaveLength(4);
});

test('a duplicate older than the window of remembered batches is ignored', () => {
  const forwards = new ForwardQueue(isMember);
  for (let number = 1; number <= 3 * forwardBatchesRememberedMax; number++) {
    forwards.accept(batch(number), self, 5, neverFull);
  }
  expect(forwards.queued()).toHaveLength(3 * forwardBatchesRememberedMax);
  for (let number = 1; number <= 3 * forwardBatchesRememberedMax; number++) {
    forwards.accept(batch(number), self, 5, neverFull);
  }
  expect(forwards.queued()).toHaveLength(3 * forwardBatchesRememberedMax);
});

test('a removed member is forgotten when a new one forwards, and its duplicates stay ignored', () => {
  const members = new Set([from]);
  const forwards = new ForwardQueue((member) => members.has(member));
  forwards.accept(batch(1), self, 5, neverFull);
  members.delete(from);
  members.add(3n);
  forwards.accept(batch(1, { from: 3n, commands: [] }), self, 5, neverFull);
  // While a member is remembered, its new batches are accepted.
  for (const number of [1, 2]) forwards.accept(batch(number), self, 5, neverFull);
  expect(forwards.queued()).toHaveLength(1);
});

test('commands of another origin, leader-only commands and garbage are ignored', () => {
  const forwards = new ForwardQueue(isMember);
  const foreign = encodeCommand({ origin: { member: 3n, boot: 1, seq: 1 }, command: revoke });
  const otherBoot = encodeCommand({ origin: { member: from, boot: 2, seq: 1 }, command: revoke });
  const leaderOnly = encodeCommand({
    origin: { member: from, boot: 1, seq: 1 },
    command: { type: 'expire', term: 5, leases: [{ id: 1n, stamp: 1 }] },
  });
  const garbage = Uint8Array.of(1, 2, 3);
  const good = encodeCommand({ origin: { member: from, boot: 1, seq: 4 }, command: revoke });
  forwards.accept(batch(1, { commands: [foreign, otherBoot, leaderOnly, garbage, good] }), self, 5, neverFull);
  expect(forwards.queued().map(({ command }) => command)).toEqual([revoke]);
});

test('commands beyond the count limit are rejected by sequence number', () => {
  const forwards = new ForwardQueue(isMember);
  const seqs = Array.from({ length: forwardedCommandsMax + 2 }, (_, i) => i + 1);
  const rejections = forwards.accept(batch(1, {}, seqs), self, 5, neverFull);
  expect(forwards.queued()).toHaveLength(forwardedCommandsMax);
  expect(rejections).toMatchObject([
    { type: 'forwardRejection', to: from, term: 5, reason: 'overloaded', seqs: seqs.slice(-2) },
  ]);
  forwards.dequeue(forwardedCommandsMax);
  expect(forwards.queued()).toHaveLength(0);
});

test('commands beyond the byte limit are rejected until others are proposed', () => {
  const forwards = new ForwardQueue(isMember);
  const large = (seq: number): ForwardCommands => {
    const origin = { member: from, boot: 1, seq };
    const [key, value] = [Buffer.from('k'), Buffer.alloc(1024 * 1024)];
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const command: Command = { type: 'put', key, value, lease: 0n, ...flags };
    return batch(seq, { commands: [encodeCommand({ origin, command })] });
  };
  const capacity = Math.ceil(forwardedBytesMax / (1024 * 1024));
  for (let seq = 1; seq <= capacity; seq++) expect(forwards.accept(large(seq), self, 5, neverFull)).toEqual([]);
  expect(forwards.accept(large(capacity + 1), self, 5, neverFull)).toMatchObject([
    { reason: 'overloaded', seqs: [capacity + 1] },
  ]);
  forwards.dequeue(1);
  expect(forwards.accept(large(capacity + 2), self, 5, neverFull)).toEqual([]);
  expect(forwards.accept(large(capacity + 3), self, 5, neverFull)).toMatchObject([{ seqs: [capacity + 3] }]);
  forwards.clear();
  expect(forwards.accept(large(capacity + 4), self, 5, neverFull)).toEqual([]);
});

test('S5: commands that lack space are rejected, and the rest of the batch is accepted', () => {
  const forwards = new ForwardQueue(isMember);
  const grant: Command = { type: 'grant', id: 3n, ttlMs: 1_000 };
  const commands = [grant, revoke].map((command, i) =>
    encodeCommand({ origin: { member: from, boot: 1, seq: i + 1 }, command }),
  );
  const rejections = forwards.accept(batch(1, { commands }), self, 5, (command) => command.type === 'grant');
  expect(rejections).toMatchObject([{ reason: 'noSpace', seqs: [1] }]);
  expect(forwards.queued().map(({ command }) => command)).toEqual([revoke]);
});
