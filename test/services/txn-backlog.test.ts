/** Long txns that come faster than a member reads them are refused, and do not fill its memory. */
import { expect, test } from 'vitest';
import { waitingBytesMax } from '../../src/base/limits.ts';
import type { Steps } from '../../src/base/steps.ts';
import { kvService } from '../../src/services/kv.ts';
import { TxnBacklog } from '../../src/services/txn-backlog.ts';
import { modestBytesMax } from '../../src/services/waiting-bytes.ts';
import { wireType } from '../../src/wire/codec.ts';
import { errorText } from '../../src/wire/errors.ts';
import { wire } from '../../src/wire/messages.ts';
import { answerOf, type CallContext, type Unary } from '../../src/wire/transport.ts';
import { FakeMember } from './fake-member.ts';
import { bytes } from './wire-client.ts';

const refused = errorText('tooManyRequests');
const mib = 2 ** 20;
const fitting = waitingBytesMax / mib;

function callOf(peer: string, signal = new AbortController().signal): CallContext {
  return { peer, signal, metadata: new Map<string, string>(), timeoutMs: undefined };
}

/** `ok`, or the text of its error. */
async function endOf(work: () => unknown): Promise<string> {
  try {
    await work();
    return 'ok';
  } catch (error) {
    return (error as Error).message;
  }
}

function* pausing(count: number, atEnd = (): void => undefined): Steps<void> {
  for (let left = count; left > 0; left--) yield false;
  atEnd();
}

/** Begins so many at once. */
function begun(
  backlog: TxnBacklog,
  count: number,
  ctx: CallContext,
  size = mib,
  steps = () => pausing(2),
): Promise<string[]> {
  return Promise.all(Array.from({ length: count }, () => endOf(() => backlog.work(steps(), ctx, size))));
}

const times = (count: number, end: string): string[] => Array<string>(count).fill(end);

test.each([
  ['end well', 'ok', undefined, () => undefined],
  ['fail', 'bad', undefined, () => expect.unreachable('bad')],
  ['have lost their callers', errorText('callOver'), AbortSignal.abort(), () => expect.unreachable('it went on')],
])(
  'of many txns that %s, those beyond the limit are refused, and then there is room again',
  async (_, end, signal, atEnd) => {
    const backlog = new TxnBacklog();
    for (let round = 0; round < 3; round++) {
      const ends = await begun(backlog, fitting + 2, callOf('a', signal), mib, () => pausing(2, atEnd));
      expect(ends).toEqual([...times(fitting, expect.stringContaining(end)), refused, refused]);
    }
  },
);

test('one connection shuts no other out, and nobody a txn of one step', async () => {
  const backlog = new TxnBacklog();
  const ends = [
    begun(backlog, fitting + 1, callOf('flood')),
    begun(backlog, 3, callOf('other'), modestBytesMax / 2),
    begun(backlog, 1, callOf('flood'), mib, () => pausing(0)),
  ];
  expect(await Promise.all(ends)).toEqual([[...times(fitting, 'ok'), refused], ['ok', 'ok', refused], ['ok']]);
});

test('many connections have twice the room, and a huge txn counts a quarter of the limit', async () => {
  const backlog = new TxnBacklog();
  const ends = Array.from({ length: 9 }, (_, n) => begun(backlog, 1, callOf(`${n}`), 2 * waitingBytesMax));
  expect((await Promise.all(ends)).flat()).toEqual([...times(8, 'ok'), refused]);
});

const value = Buffer.alloc(mib / 128);
const long = wire.TxnRequest.encode({
  success: Array.from({ length: 128 }, (_, n) => ({ requestPut: { key: bytes(`${n}`), value } })),
});

test.each([
  ['/etcdserverpb.KV/Txn', long],
  ['/leasehold.v1.KV/Txn', wireType<object>('etcdserverpb.FlatLeasedTxnRequest').encode({ txn: long })],
] as const)('%s keeps to the limit', async (method, request) => {
  const { call } = kvService(new FakeMember(), () => undefined)[method] as { call: Unary };
  const ends = await Promise.all(
    Array.from({ length: fitting + 2 }, () => endOf(() => answerOf(call, request, callOf('a')))),
  );
  expect(ends).toEqual([...times(fitting, 'ok'), refused, refused]);
});
