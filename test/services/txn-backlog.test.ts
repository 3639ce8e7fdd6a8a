/** Long txns that come faster than a member reads them are refused, and do not fill its memory. */
import { expect, test } from 'vitest';
import { waitingBytesMax } from '../../src/base/limits.ts';
import { kvService } from '../../src/services/kv.ts';
import { errorText } from '../../src/wire/errors.ts';
import { wire } from '../../src/wire/messages.ts';
import { answerOf, type Unary } from '../../src/wire/transport.ts';
import { FakeMember } from './fake-member.ts';
import { bytes } from './wire-client.ts';

const refused = errorText('tooManyRequests');
const large = Buffer.alloc(2 ** 20);
const fitting = waitingBytesMax / large.length;

const puts = (value: Buffer, ...keys: string[]): Uint8Array =>
  wire.TxnRequest.encode({ success: keys.map((key) => ({ requestPut: { key: bytes(key), value } })) });

/** Calls of one member, which end with `ok` or the text of their error. */
function caller(): (request: Uint8Array) => Promise<string> {
  const { call } = kvService(new FakeMember(), () => undefined)['/etcdserverpb.KV/Txn'] as { call: Unary };
  const { signal } = new AbortController();
  const ctx = { peer: 'x', signal, metadata: new Map<string, string>(), timeoutMs: undefined };
  return (request) =>
    answerOf(call, request, ctx).then(
      () => 'ok',
      ({ message }: Error) => message,
    );
}

test.each([
  ['write', puts(large, 'a'), 'ok'],
  ['read', wire.TxnRequest.encode({ compare: [{ key: bytes('a'), target: 3, value: large }] }), 'ok'],
  [
    'fail',
    wire.TxnRequest.encode({ success: [{ requestPut: { key: bytes('a'), value: large, lease: 5 } }] }),
    errorText('leaseNotFound'),
  ],
])(
  'of many large txns that %s, those beyond the limit are refused, and then there is room again',
  async (_, request, end) => {
    const txn = caller();
    const ends = await Promise.all(Array.from({ length: fitting + 3 }, () => txn(request)));
    expect(ends).toEqual([...Array<string>(fitting).fill(end), refused, refused, refused]);
    expect(await txn(request)).toBe(end);
  },
);

test('short txns pass a full backlog, and those of many operations only if they are small', async () => {
  const txn = caller();
  const waiting = Array.from({ length: fitting }, () => txn(puts(large, 'a')));
  const others = [puts(Buffer.alloc(8_000), 'b'), puts(Buffer.alloc(10), 'c', 'd'), puts(Buffer.alloc(600), 'e', 'f')];
  expect(await Promise.all(others.map(txn))).toEqual(['ok', 'ok', refused]);
  await Promise.all(waiting);
});
