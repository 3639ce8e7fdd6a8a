/** V6: large requests that wait are refused beyond a limit, and do not fill a member's memory. */
import { expect, test } from 'vitest';
import { Metrics } from '../../src/ops/metrics.ts';
import { largeRequestBytesMin, largeRequestsBytesMax, limitLargeRequests } from '../../src/services/large-requests.ts';
import { services } from '../../src/services/services.ts';
import { errorText, UnavailableError } from '../../src/wire/errors.ts';
import { wire } from '../../src/wire/messages.ts';
import { answerOf, type CallContext, type Method, type ServiceTable } from '../../src/wire/transport.ts';
import { FakeMember } from './fake-member.ts';

const mib = 2 ** 20;
const fitting = largeRequestsBytesMax / mib;
const key = Buffer.from('k');

/** With an unknown field of a mebibyte, which takes no time to serve. */
function large(request: Uint8Array): Buffer {
  return Buffer.concat([request, Buffer.of(0xfa, 0x01, 0x80, 0x80, 0x40), Buffer.alloc(mib)]);
}

const range = large(wire.RangeRequest.encode({ key }));

/** Its barriers wait until the test ends them. */
class MemberWithoutQuorum extends FakeMember {
  quorum = Promise.resolve();

  override async barrier(): Promise<void> {
    await this.quorum;
  }

  /** Returns what ends the wait. */
  loseQuorum(): (comesBack: boolean) => void {
    let end = (_comesBack: boolean): void => undefined;
    this.quorum = new Promise((resolve, reject) => {
      end = (comesBack) => (comesBack ? resolve() : reject(new UnavailableError('noLeader')));
    });
    return end;
  }
}

function tableOf(member: FakeMember): ServiceTable {
  return services(member, { metrics: new Metrics(), onBug: (error) => expect.unreachable(String(error)) });
}

/** `ok`, `refused` or `failed`. */
async function endOf(
  method: Method | undefined,
  request: Uint8Array,
  peer: string,
  over = new AbortController(),
): Promise<string> {
  const ctx: CallContext = { peer, signal: over.signal, metadata: new Map(), timeoutMs: undefined };
  try {
    if (method?.kind === 'unary') await answerOf(method.call, request, ctx);
    else if (method?.kind === 'serverStream')
      await new Promise<void>((end, fail) =>
        method.call(request, { write: () => true, whenWritable: () => Promise.resolve(), end, fail }, ctx),
      );
    else return 'no such method';
    return 'ok';
  } catch (error) {
    return (error as Error).message === errorText('tooManyRequests') ? 'refused' : 'failed';
  } finally {
    over.abort();
  }
}

test.each([
  ['Range', range],
  ['RangeStream', range],
  ['Txn', large(wire.TxnRequest.encode({ success: [{ requestRange: { key } }] }))],
])(
  'without a quorum, large calls of %s beyond the limit are refused; then there is room again',
  async (name, request) => {
    const member = new MemberWithoutQuorum();
    const table = tableOf(member);
    const method = table[`/etcdserverpb.KV/${name}`];
    const small = wire.RangeRequest.encode({ key: Buffer.alloc(largeRequestBytesMin - 10) });
    for (const comesBack of [false, true, false]) {
      const endWait = member.loseQuorum();
      const ends = Array.from({ length: fitting + 1 }, () => endOf(method, request, 'flood'));
      ends.push(endOf(method, request, 'other'), endOf(table['/etcdserverpb.KV/Range'], small, 'flood'));
      endWait(comesBack);
      const end = comesBack ? 'ok' : 'failed';
      expect(await Promise.all(ends)).toEqual([...Array<string>(fitting).fill(end), 'refused', end, end]);
    }
  },
);

test('large requests that cannot be read keep no room', async () => {
  const method = tableOf(new FakeMember())['/etcdserverpb.KV/Range'];
  for (let n = 0; n <= fitting; n++) expect(await endOf(method, range.subarray(0, mib), 'a')).toBe('failed');
  expect(await endOf(method, range, 'a')).toBe('ok');
});

test('candidates that wait take no room of other calls, or of another member', async () => {
  const [campaign, proclaim] = ['/v3electionpb.Election/Campaign', '/v3electionpb.Election/Proclaim'];
  const answers: Method = { kind: 'unary', call: (_request, _ctx, reply) => reply.done(key) };
  const table = limitLargeRequests({ [campaign]: { kind: 'unary', call: () => undefined }, [proclaim]: answers });
  for (let n = 0; n < 2 * fitting; n++) void endOf(table[campaign], range, `${n}`);
  const others = [table[campaign], table[proclaim], limitLargeRequests({ [campaign]: answers })[campaign]];
  expect(await Promise.all(others.map((method) => endOf(method, range, 'a')))).toEqual(['refused', 'ok', 'ok']);
});

test('streams whose callers have left before they begin keep no room', async () => {
  const name = '/etcdserverpb.KV/RangeStream';
  const method = limitLargeRequests({ [name]: { kind: 'serverStream', call: (_request, outgoing) => outgoing.end() } })[
    name
  ];
  for (let n = 0; n <= fitting; n++) {
    const over = new AbortController();
    over.abort();
    expect(await endOf(method, range, 'a', over)).toBe('ok');
  }
});
