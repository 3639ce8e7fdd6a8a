/** The fast paths for common commands give the same results as the general ones. */
import { expect, test } from 'vitest';
import { txnDepthMax } from '../../../src/base/limits.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { decodeCommand, decodePayload, encodeCommand, packCommands } from '../../../src/core/store/commands/codec.ts';
import type { Command, Txn } from '../../../src/core/store/commands/command.ts';
import { compare, del, MachineDriver, put, range, text, txn } from './support/commands.ts';

const origin = { member: 1n, boot: 1, seq: 1 };
const encoded = (command: Command): Uint8Array => encodeCommand({ origin, command });

test('the single-put fast path matches the general path for live, deleted and missing keys', () => {
  const keys = ['live', 'dead', 'none', 'liv'];
  for (const [compared, written] of keys.flatMap((a) => keys.map((b) => [a, b] as const))) {
    for (const target of ['create', 'mod', 'version'] as const) {
      const digests = [[], [range('x')]].map((more) => {
        const driver = new MachineDriver(new StateMachine());
        driver.entry(put('live', ''), put('dead', ''), del('dead'));
        driver.do(txn([compare(compared, target, 'equal', 0)], [put(written, 'new'), ...more]));
        expect(driver.machine.revision).toBe(compared === 'live' ? 4 : 5);
        return driver.machine.digest();
      });
      expect(digests[0]).toBe(digests[1]);
    }
  }
});

test.each([0, 5_000])(
  'D1: a txn with a value of %i bytes is decoded up to the maximum depth, and rejected beyond it',
  (size) => {
    let deepest: Txn = txn([compare('a', 'mod', 'less', 7)], [put('a', 'v'.repeat(size)), del('b')], [range('c')]);
    for (let depth = 1; depth < txnDepthMax; depth++) deepest = txn([], [], [deepest]);
    expect(decodeCommand(encoded(deepest))).toEqual({ origin, command: deepest });
    expect(String(decodeCommand(encoded(txn([], [deepest]))))).toMatch('too deep');
  },
);

test('the operations of short txns count towards the pauses of their entry', () => {
  const short = encoded(
    txn(
      [],
      Array.from({ length: 200 }, () => del('a')),
    ),
  );
  expect([...decodePayload(packCommands(Array<Uint8Array>(20).fill(short)))]).toHaveLength(10);
});

test('the bytes of a huge command are not overwritten by later commands', () => {
  const commands = ['a', 'b', 'c'].map((letter) => put('k', letter.repeat(300_000)));
  const values = commands.map(encoded).map((bytes) => /(.)\1{99}/.exec(text(bytes))?.[1]);
  expect(values).toEqual(['a', 'b', 'c']);
});
