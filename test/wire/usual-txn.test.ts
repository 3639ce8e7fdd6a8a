/** Txns read by hand against protobufjs and the checks: the same command, and none that these refuse. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { finish } from '../../src/base/steps.ts';
import { checkingTxn } from '../../src/services/txn-check.ts';
import { encodeCommand } from '../../src/state/codec.ts';
import type { Txn } from '../../src/state/command.ts';
import type { Sparse } from '../../src/wire/codec.ts';
import { convertingTxn } from '../../src/wire/convert.ts';
import { int64Of } from '../../src/wire/int64.ts';
import { type TxnRequest, wire } from '../../src/wire/messages.ts';
import { usualTxnOf } from '../../src/wire/usual-txn.ts';

const key = fc.oneof(fc.uint8Array({ minLength: 1, maxLength: 4 }), fc.constant(Buffer.alloc(130, 'k')));
const revision = fc.constantFrom(0, 1, 127, 128, 2 ** 28, 2 ** 31, 2 ** 32, 2 ** 35 + 1, Number.MAX_SAFE_INTEGER);
const lease = fc
  .oneof(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), fc.constantFrom(0n, 5n, -1n))
  .map(int64Of);
const compare = fc
  .tuple(fc.nat(3), fc.nat(2), key, fc.option(revision, { nil: undefined }))
  .map(([result, target, key, operand]) => ({
    result,
    target,
    key,
    [['version', 'createRevision', 'modRevision'][target] as string]: operand,
  }));
const put = fc.record({ key, value: fc.oneof(key, fc.constant(Buffer.alloc(0))), lease });
const write = fc.oneof(fc.record({ requestPut: put }), fc.record({ requestDeleteRange: fc.record({ key }) }));
const usual = fc
  .record({
    compare: fc.tuple(compare),
    success: fc.tuple(write),
    failure: fc.array(fc.record({ requestRange: fc.record({ key }) }), { maxLength: 1 }),
  })
  .map((message) => Buffer.from(wire.TxnRequest.encode(message)));

function general(request: Uint8Array): Txn {
  const message = wire.TxnRequest.decode(request);
  finish(checkingTxn(message, 1));
  return finish(convertingTxn(message));
}

/** Returns whether it is read by hand. */
function expectSame(request: Buffer): boolean {
  // Between bytes that look like a further field.
  const byHand = usualTxnOf(Buffer.concat([Buffer.of(8), request, Buffer.of(24, 1)]).subarray(1, -2));
  if (byHand === undefined) return false;
  const logged = (command: Txn) => Buffer.from(encodeCommand({ origin: { member: 1n, boot: 1, seq: 1 }, command }));
  expect(logged(byHand).toString('hex')).toBe(logged(general(request)).toString('hex'));
  return true;
}

test('a usual txn is read by hand, as the same command', () => {
  fc.assert(fc.property(usual, expectSame), { numRuns: 500 });
});

test('with a byte changed, added or missing it is that of protobufjs, or left to it', () => {
  let taken = 0;
  const trial = fc.property(usual, (request) => {
    for (let at = 0; at <= request.length; at++) {
      if (request[at] === 0x6b && request[at + 2] === 0x6b) continue;
      const [before, from] = [request.subarray(0, at), request.subarray(at)];
      const byte = from[0] ?? 0;
      const bytes = [0, 4, 0xff, byte + 1, byte - 1, byte + 8, byte ^ 0x80].map((each) => Buffer.of(each));
      const ends = [
        [],
        [from.subarray(1)],
        ...bytes.flatMap((each) => [
          [each, from],
          [each, from.subarray(1)],
        ]),
      ];
      for (const end of ends) if (expectSame(Buffer.concat([before, ...end]))) taken++;
    }
  });
  fc.assert(trial, { numRuns: 60 });
  expect(taken).toBeGreaterThan(1_000);
});

const k = Buffer.from('k');
const lock = { compare: [{ target: 1, key: k }], success: [{ requestPut: { key: k } }] };

test.each<[string, Sparse<TxnRequest>]>([
  ['no compare', { compare: [] }],
  ['two compares', { compare: [...lock.compare, ...lock.compare] }],
  ['a compare without a key', { compare: [{ target: 1 }] }],
  ['a compare of a range', { compare: [{ key: k, rangeEnd: k }] }],
  ['a compare of a value', { compare: [{ target: 3, key: k }] }],
  ['the operand of another target', { compare: [{ target: 1, key: k, modRevision: 5 }] }],
  ['a negative operand', { compare: [{ key: k, version: -1 }] }],
  ['an operand that no number holds', { compare: [{ key: k, version: int64Of(2n ** 53n) }] }],
  ['an unknown result', { compare: [{ result: 4, key: k }] }],
  ['nothing to write', { success: [{ requestRange: { key: k } }] }],
  ['two writes', { success: [...lock.success, ...lock.success] }],
  ['a put without a key', { success: [{ requestPut: { value: k } }] }],
  ['a put with a flag', { success: [{ requestPut: { key: k, prevKv: true } }] }],
  ['a delete of a range', { success: [{ requestDeleteRange: { key: k, rangeEnd: k } }] }],
  ['a write otherwise', { failure: lock.success }],
  ['a range with a limit', { failure: [{ requestRange: { key: k, limit: 1 } }] }],
  ['two ranges', { failure: [{ requestRange: { key: k } }, { requestRange: { key: k } }] }],
])('a txn with %s is left to protobufjs', (_, changed) => {
  expect(usualTxnOf(wire.TxnRequest.encode(lock))).toBeDefined();
  expect(usualTxnOf(wire.TxnRequest.encode({ ...lock, ...changed }))).toBeUndefined();
});

test.each([
  ['longer than it need be', '0a06 1a016b 208100 1205 12030a016b'],
  ['of more than 64 bits', '0a03 1a016b 1210 120e 0a016b 18ffffffffffffffffff02'],
  ['of eleven bytes', '0a03 1a016b 1211 120f 0a016b 18ffffffffffffffffff8101'],
  ['of a second operation in one', '0a03 1a016b 120a 12030a016b 1a030a016b'],
])('a number or field %s is left to protobufjs', (_, hex) => {
  expect(usualTxnOf(Buffer.from(hex.replaceAll(' ', ''), 'hex'))).toBeUndefined();
});
