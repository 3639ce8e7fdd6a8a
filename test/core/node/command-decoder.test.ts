/** Tests that entries with invalid commands never reach a follower's log. */
import { describe, expect, test } from 'vitest';
import { decodedBytesMax } from '../../../src/base/limits.ts';
import { CommandDecoder } from '../../../src/core/node/command-decoder.ts';
import type { Entry, EntryKind } from '../../../src/core/raft/entry.ts';
import { encodeCommand, packCommands } from '../../../src/core/store/commands/codec.ts';

const entry = (kind: EntryKind, payload: Uint8Array, index = 2): Entry => ({ index, term: 1, kind, payload });
const origin = { member: 1n, boot: 1, seq: 1 };
const revokePayload = (id: bigint): Uint8Array =>
  packCommands([encodeCommand({ origin, command: { type: 'revoke', id } })]);
const validPayload = revokePayload(7n);
const areValid = (...entries: Entry[]): boolean => receive(new CommandDecoder(), entries);

/** Decodes an append with these entries, and returns whether it is passed on. */
function receive(decoder: CommandDecoder, entries: readonly Entry[]): boolean {
  const header = { from: 2n, to: 1n, term: 1, prevIndex: 1, prevTerm: 1, commit: 1, round: 0 };
  let decoded = decoder.decode({ type: 'append', ...header, entries });
  while (decoder.hasPending) decoded = decoder.decode();
  return decoded.length === 1;
}

test('valid entries are accepted', () => {
  expect(areValid(entry('commands', validPayload))).toBe(true);
  expect(areValid(entry('commands', packCommands([])))).toBe(true);
  expect(areValid(entry('empty', new Uint8Array(0)))).toBe(true);
  expect(areValid()).toBe(true);
});

test('truncated commands, unknown formats and garbage are rejected', () => {
  for (let length = 0; length < validPayload.length; length++) {
    // The format byte alone is a valid entry without commands.
    expect(areValid(entry('commands', validPayload.subarray(0, length))), `${length} bytes`).toBe(length === 1);
  }
  expect(areValid(entry('commands', Buffer.concat([Buffer.of(77), validPayload.subarray(1)])))).toBe(false);
  expect(areValid(entry('commands', Buffer.from([1, 0, 0, 0, 1, 0xc0])))).toBe(false);
  expect(areValid(entry('commands', Buffer.from([1, 0xff, 0xff, 0xff, 0xff])))).toBe(false);
  expect(areValid(entry('commands', validPayload), entry('commands', Buffer.of(77), 3))).toBe(false);
});

describe('the cache of decoded commands', () => {
  test('returns the commands of a validated entry once', () => {
    const decoder = new CommandDecoder();
    const received = entry('commands', validPayload);
    receive(decoder, [received]);
    expect(decoder.takeCached(received)).toEqual([{ origin, command: { type: 'revoke', id: 7n } }]);
    expect(decoder.takeCached(received)).toBeUndefined();
  });

  test('misses for a different entry at the same index (D1)', () => {
    const decoder = new CommandDecoder();
    const [first, second] = [entry('commands', revokePayload(1n)), entry('commands', revokePayload(2n))];
    receive(decoder, [first]);
    receive(decoder, [second]);
    expect(decoder.takeCached(first)).toBeUndefined();
    receive(decoder, [first, entry('commands', validPayload, 3)]);
    expect(decoder.takeCached(second)).toBeUndefined();
    expect(decoder.takeCached(entry('commands', validPayload, 3))).toHaveLength(1);
    expect(decoder.takeCached(entry('commands', Uint8Array.from(validPayload), 3))).toBeUndefined();
  });

  test('is cleared when it exceeds its size limit', () => {
    const decoder = new CommandDecoder();
    const value = new Uint8Array(decodedBytesMax / 4);
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const command = { type: 'put' as const, key: value.subarray(0, 1), value, lease: 0n, ...flags };
    const payload = packCommands([encodeCommand({ origin, command })]);
    const entries = [2, 3, 4, 5].map((index) => entry('commands', payload, index));
    receive(decoder, entries);
    expect(entries.map((each) => decoder.takeCached(each)?.length)).toEqual([undefined, undefined, undefined, 1]);
  });
});
