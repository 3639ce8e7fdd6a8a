import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { peerReassembledBytesMax } from '../../../src/base/limits.ts';
import type { Entry } from '../../../src/core/raft/entry.ts';
import type { Append, Message, SnapshotHeader } from '../../../src/core/raft/message.ts';
import { validateMessage, validateSnapshotHeader } from '../../../src/core/raft/validate.ts';
import { entry, initialState, membership, RaftHarness, voters } from './support/harness.ts';

const append = (overrides: Partial<Append> = {}): Append => ({
  type: 'append',
  from: 2n,
  to: 1n,
  term: 5,
  prevIndex: 3,
  prevTerm: 2,
  entries: [entry(4, 3), entry(5, 5)],
  commit: 4,
  round: 1,
  ...overrides,
});
const check = (message: Message) => validateMessage(message, 1n);

describe('validate', () => {
  test('valid messages are accepted', () => {
    const envelope = { from: 2n, to: 1n, term: 5 };
    const valid: Message[] = [
      append(),
      append({
        prevIndex: 0,
        prevTerm: 0,
        entries: [{ ...entry(1, 1), kind: 'configuration', payload: membership(3).payload }],
      }),
      { ...envelope, type: 'preVote', lastIndex: 3, lastTerm: 4 },
      { ...envelope, type: 'vote', lastIndex: 0, lastTerm: 0, transfer: true },
      { ...envelope, type: 'voteReply', granted: false },
      { ...envelope, type: 'timeoutNow' },
      { ...envelope, type: 'heartbeat', commit: 0, round: 0 },
      { ...envelope, type: 'roundReply', boot: 1, context: 2 ** 51, index: 3 },
      { ...envelope, type: 'durableIndex', index: 3 },
    ];
    for (const message of valid) expect(check(message)).toBeUndefined();
  });

  test('a sender outside our configuration is accepted, because it may belong to a newer one', () => {
    expect(check(append({ from: 9n }))).toBeUndefined();
  });

  test('invalid appends are rejected', () => {
    const bad: Partial<Append>[] = [
      { from: 1n },
      { from: 0n },
      { to: 2n },
      { term: 0 },
      { term: 1.5 },
      { term: 2 ** 53 },
      { prevIndex: -1 },
      { prevIndex: Number.NaN },
      { prevIndex: 0 },
      { prevTerm: 6 },
      { commit: -1 },
      { round: Number.POSITIVE_INFINITY },
      { entries: [entry(5, 3)] },
      { entries: [entry(4, 3), entry(6, 3)] },
      { entries: [entry(4, 1)] },
      { entries: [entry(4, 3), entry(5, 2)] },
      { entries: [entry(4, 6)] },
      { entries: [{ ...entry(4, 3), kind: 'empty' }] },
      { entries: [{ ...entry(4, 3), kind: 'configuration' }] },
      { entries: [{ ...entry(4, 3), payload: Buffer.alloc(peerReassembledBytesMax + 1) }] },
    ];
    bad.forEach((overrides, i) => {
      expect(check(append(overrides)), `${i}: ${Object.keys(overrides)}`).toBeTypeOf('string');
    });
  });

  test('invalid snapshot headers are rejected', () => {
    const header: SnapshotHeader = { from: 2n, to: 1n, term: 5, meta: { index: 4, term: 3, configuration: voters(3) } };
    const validate = (overrides: Partial<SnapshotHeader>) => validateSnapshotHeader({ ...header, ...overrides }, 1n);
    expect(validate({})).toBeUndefined();
    expect(validate({ from: 1n })).toBeTypeOf('string');
    expect(validate({ meta: { ...header.meta, index: 0 } })).toBeTypeOf('string');
    expect(validate({ meta: { ...header.meta, term: 6 } })).toBeTypeOf('string');
    expect(validate({ meta: { ...header.meta, configuration: { voters: [2n, 1n], learners: [] } } })).toBeTypeOf(
      'string',
    );
    expect(validate({ meta: { ...header.meta, configuration: { voters: [1n], learners: [1n] } } })).toBeTypeOf(
      'string',
    );
  });

  test('no peer input makes a member throw or lose committed entries', async () => {
    const small = fc.oneof(
      fc.integer({ min: 0, max: 12 }),
      fc.constantFrom(-1, 0.5, Number.NaN, 2 ** 52, 2 ** 53, Number.POSITIVE_INFINITY),
    );
    const anyEntry: fc.Arbitrary<Entry> = fc.record({
      index: small,
      term: small,
      kind: fc.constantFrom('empty', 'commands', 'configuration'),
      payload: fc.constantFrom<Uint8Array>(
        Buffer.alloc(0),
        Buffer.from('x'),
        membership(3).payload,
        membership(5).payload,
      ),
    });
    const run = fc
      .tuple(small, fc.integer({ min: 1, max: 5 }))
      .map(([first, count]) =>
        Array.from({ length: count }, (_, i) => ({ ...entry(first + i, 2 + (i >> 1)), kind: 'commands' as const })),
      );
    const message = fc.record({
      type: fc.constantFrom(
        ...([
          'preVote',
          'preVoteReply',
          'vote',
          'voteReply',
          'append',
          'appendReply',
          'heartbeat',
          'heartbeatReply',
          'timeoutNow',
          'roundRequest',
          'roundReply',
          'durableIndex',
          'nonsense',
        ] as const),
      ),
      from: fc.constantFrom(0n, 1n, 2n, 3n, 9n),
      to: fc.constantFrom(1n, 1n, 1n, 2n),
      term: small,
      lastIndex: small,
      lastTerm: small,
      granted: fc.boolean(),
      transfer: fc.boolean(),
      prevIndex: small,
      prevTerm: small,
      entries: fc.oneof(fc.array(anyEntry, { maxLength: 3 }), run),
      commit: small,
      round: small,
      accepted: fc.boolean(),
      match: small,
      hintIndex: small,
      hintTerm: small,
      needsSnapshot: fc.boolean(),
      boot: small,
      context: small,
      index: small,
    });
    const input = fc.oneof(
      { weight: 12, arbitrary: message },
      { weight: 2, arbitrary: fc.constant('tick' as const) },
      { weight: 1, arbitrary: fc.constant('timeout' as const) },
      { weight: 1, arbitrary: fc.constant('propose' as const) },
      {
        weight: 1,
        arbitrary: fc.record({
          from: fc.constantFrom(2n, 3n),
          to: fc.constant(1n),
          term: small,
          meta: fc.record({ index: small, term: small, configuration: fc.constant(voters(3)) }),
        }),
      },
    );
    await fc.assert(
      fc.property(fc.array(input, { maxLength: 60 }), (inputs) => {
        const member = new RaftHarness(
          initialState(3, [entry(2, 1), entry(3, 2)], { hardState: { term: 2, vote: 0n, commit: 2 } }),
        );
        const committed = new Map<number, number | undefined>();
        for (const one of inputs) {
          if (one === 'tick') member.tick();
          else if (one === 'timeout') member.tick(25);
          else if (one === 'propose') member.raft.propose('commands', Buffer.from('p'));
          else if ('type' in one) member.raft.step(one as unknown as Message);
          else if (member.raft.beginInstall(one) !== undefined) member.raft.finishInstall();
          member.turn();
          for (const [index, term] of committed) {
            if (index > member.raft.base.index) expect(member.raft.termAt(index)).toBe(term);
          }
          for (let i = member.raft.base.index + 1; i <= member.raft.commit; i++) {
            committed.set(i, member.raft.termAt(i));
          }
        }
      }),
      { numRuns: Number(process.env['FUZZ_RUNS'] ?? 500) },
    );
  });
});
