/** Tests which renewals a keep-alive stream delays, on a fake clock. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Admission } from '../../../../src/server/api/admission/admission.ts';
import { hostClock } from '../../../../src/server/api/host-clock.ts';
import { renewalDelayMs } from '../../../../src/server/api/lease/renewal-delay.ts';
import { leaseService } from '../../../../src/server/api/lease/service.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import type { BidiStream, Sink } from '../../../../src/transport/rpc/service.ts';
import { fakeApi } from '../fake-api.ts';
import { FakeMember } from '../fake-member.ts';

class RecordingMember extends FakeMember {
  override readonly clock = { ...hostClock, nowMs: () => Date.now() };
  /** The IDs of the renewals that arrived together, without a microtask between them. */
  readonly batches: number[][] = [];
  #batch: number[] | undefined;

  override renew(renewal): void {
    if (this.#batch === undefined) {
      this.#batch = [];
      this.batches.push(this.#batch);
      queueMicrotask(() => (this.#batch = undefined));
    }
    this.#batch.push(Number(renewal.id));
    super.renew(renewal);
  }
}

let member: RecordingMember;
let admission: Admission;
let keepAlive: BidiStream;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'] });
  member = new RecordingMember();
  const api = fakeApi(member);
  admission = api.admission;
  keepAlive = leaseService(api)['/etcdserverpb.Lease/LeaseKeepAlive']?.call as BidiStream;
});
afterEach(() => void vi.useRealTimers());

/** Grants a lease and opens a stream for it on a new connection. */
function openStream(id: number, ttlMs = 9_000) {
  member.apply({ type: 'grant', id: BigInt(id), ttlMs });
  const abort = new AbortController();
  const liveness = { lastReceivedMs: 0, closedAtMs: undefined, ports: undefined, ping: () => {} };
  const ctx = {
    peer: `c:${id}`,
    connection: { liveness },
    metadata: new Map(),
    signal: abort.signal,
    timeoutMs: undefined,
  };
  const responses: (number | 'end')[] = [];
  let sink: Sink;
  keepAlive(
    { listen: (listener) => (sink = listener), pause: () => {}, resume: () => {} },
    {
      write: (bytes) => responses.push(toNumber(wire.LeaseKeepAliveResponse.decode(bytes).ID)) > 0,
      whenWritable: async () => {},
      end: () => responses.push('end'),
      fail: (error) => expect.unreachable(error.message),
    },
    ctx,
  );
  const renew = ({ leaseId = id, receivedAgoMs = 0 } = {}): void => {
    liveness.lastReceivedMs = Date.now() - receivedAgoMs;
    sink.message(wire.LeaseKeepAliveRequest.encode({ ID: leaseId }));
  };
  const { renewals: flow } = admission.getClient(ctx);
  return { renew, responses, flow, halfClose: () => sink.end(), cancel: () => abort.abort() };
}

/** Advances the clock and returns the lease ids of each batch that has reached the member since the last call. */
async function advance(ms: number): Promise<number[][]> {
  vi.advanceTimersByTime(ms);
  await nextIteration();
  return member.batches.splice(0);
}

/** Renews on each stream. After `elapsedMs`, a periodic renewal of another lease starts a delay interval. */
async function startInterval(streams: readonly ReturnType<typeof openStream>[], elapsedMs = 3_000): Promise<void> {
  const other = openStream(99, Math.max(5_000, 3 * elapsedMs));
  for (const stream of [other, ...streams]) stream.renew();
  await advance(0);
  for (const { responses } of streams) responses.length = 0;
  await advance(elapsedMs);
  other.renew();
  expect(await advance(0)).toEqual([[99]]);
}

test('periodic renewals of several streams share one batch at the end of the interval', async () => {
  const streams = [1, 2, 3].map((id) => openStream(id));
  await startInterval(streams);
  for (const stream of streams) {
    stream.renew();
    expect(await advance(5)).toEqual([]);
  }
  expect(await advance(renewalDelayMs - 15)).toEqual([[1, 2, 3]]);
  expect(streams.map(({ responses }) => responses)).toEqual([[1], [2], [3]]);
});

test('a lone periodic renewal is not delayed', async () => {
  const stream = openStream(1);
  for (let i = 0; i < 4; i++) {
    stream.renew();
    expect(await advance(0)).toEqual([[1]]);
    await advance(3_000);
  }
});

test('the first renewal of a lease on a stream is not delayed', async () => {
  const used = openStream(1);
  await startInterval([used]);
  openStream(2).renew();
  used.renew({ leaseId: 3 });
  expect(await advance(0)).toEqual([[2, 3]]);
});

test.each([
  ['is late', 9_000, 4_400, 0],
  ['became late after it was received', 9_000, 4_400, 1_400],
  ['follows the previous one rapidly', 9_000, 800, 0],
  ['has a short TTL', 4_000, 1_300, 0],
])('a renewal that %s is not delayed', async (_, ttlMs, elapsedMs, receivedAgoMs) => {
  const stream = openStream(1, ttlMs);
  await startInterval([stream], elapsedMs);
  stream.renew({ receivedAgoMs });
  expect(await advance(0)).toEqual([[1]]);
});

test('a further request on the stream submits the delayed renewal first, and only once', async () => {
  const stream = openStream(1);
  await startInterval([stream]);
  stream.renew();
  expect(await advance(0)).toEqual([]);
  stream.renew({ leaseId: 2 });
  expect(await advance(0)).toEqual([[1, 2]]);
  expect(await advance(renewalDelayMs)).toEqual([]);
  expect(stream.responses).toEqual([1, 2]);
});

test.each([
  ['halfClose', [1, 'end']],
  ['cancel', []],
] as const)('after %s, a delayed renewal completes and releases its permit', async (action, responses) => {
  const stream = openStream(1);
  await startInterval([stream]);
  stream.renew();
  stream[action]();
  expect([stream.responses, stream.flow.isIdle]).toEqual([[], false]);
  expect(await advance(renewalDelayMs)).toEqual([[1]]);
  expect([stream.responses, stream.flow.isIdle]).toEqual([responses, true]);
});
