/** Tests that the in-memory channel returns the same gRPC codes and messages as the real one. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CallFailure } from '../../src/client/errors.ts';
import type { Channel, StreamCall } from '../../src/client/transport/channel.ts';
import { grpcConnect } from '../../src/client/transport/grpc-channel.ts';
import { wire } from '../../src/server/api/wire/messages.ts';
import { TestCluster } from '../../src/testing/test-cluster.ts';
import { Fixture } from '../server/api/wire-client.ts';

let fixture: Fixture;
let cluster: TestCluster;
beforeAll(async () => {
  fixture = await Fixture.start();
  cluster = await TestCluster.start({ members: 1 });
});
afterAll(async () => {
  await cluster.stop();
  await fixture.stop();
});

type Outcomes = readonly unknown[];

/** A stream that records its messages and final status. */
class RecordingStream {
  readonly outcomes: unknown[] = [];
  readonly messages: Uint8Array[] = [];
  readonly call: StreamCall;
  readonly ended: Promise<void>;
  #waiters: (() => void)[] = [];

  constructor(channel: Channel, path: string) {
    let end = (): void => {};
    this.ended = new Promise((resolve) => {
      end = resolve;
    });
    this.call = channel.stream(
      path,
      {},
      {
        message: (bytes) => {
          this.messages.push(bytes);
          for (const wake of this.#waiters.splice(0)) wake();
        },
        end: (failure) => {
          this.outcomes.push(describeStatus(failure));
          end();
        },
      },
    );
  }

  async waitForMessages(atLeast: number): Promise<void> {
    while (this.messages.length < atLeast) await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }
}

function describeStatus(failure: unknown): unknown {
  if (failure === undefined) return 'OK';
  if (!(failure instanceof CallFailure)) throw failure;
  const { grpcCode, message } = failure;
  return { grpcCode, text: message };
}

async function callUnary(channel: Channel, path: string, request: Uint8Array, timeoutMs = 5_000): Promise<unknown> {
  try {
    return (await channel.unary(path, request, { metadata: {}, timeoutMs })).length > 0;
  } catch (error) {
    return describeStatus(error);
  }
}

const grant = (channel: Channel, id: number): Promise<unknown> =>
  callUnary(channel, '/etcdserverpb.Lease/LeaseGrant', wire.LeaseGrantRequest.encode({ TTL: 100, ID: id }));

const put = (channel: Channel, value: Uint8Array): Promise<unknown> =>
  callUnary(channel, '/etcdserverpb.KV/Put', wire.PutRequest.encode({ key: Buffer.from('k'), value }));

const cases: Readonly<Record<string, (channel: Channel) => Promise<Outcomes>>> = {
  'responses and errors': async (channel) => [
    await grant(channel, 1),
    await grant(channel, 1),
    await callUnary(channel, '/etcdserverpb.Lease/LeaseRevoke', wire.LeaseRevokeRequest.encode({ ID: 2 })),
    await callUnary(channel, '/etcdserverpb.KV/Put', wire.PutRequest.encode({ key: Buffer.from('') })),
  ],
  'no such method': async (channel) => {
    const stream = new RecordingStream(channel, '/etcdserverpb.Lease/Nothing');
    await stream.ended;
    return [await callUnary(channel, '/etcdserverpb.Lease/Nothing', Buffer.of()), ...stream.outcomes];
  },
  'a malformed message': async (channel) => {
    const stream = new RecordingStream(channel, '/etcdserverpb.Lease/LeaseKeepAlive');
    stream.call.write(Buffer.of(0xff));
    await stream.ended;
    return [await callUnary(channel, '/etcdserverpb.Lease/LeaseGrant', Buffer.of(0xff)), ...stream.outcomes];
  },
  'a message that is too large': async (channel) => [
    await put(channel, new Uint8Array(1_600_000)),
    await put(channel, new Uint8Array(3_000_000)),
  ],
  'a deadline that has passed': async (channel) => {
    const request = wire.RangeRequest.encode({ key: Buffer.from('k') });
    return [await callUnary(channel, '/etcdserverpb.KV/Range', request, 0)];
  },
  'cancelled before it begins, and in flight': async (channel) => {
    const outcomes: unknown[] = [];
    const stop = new AbortController();
    for (const begun of [true, false]) {
      if (!begun) stop.abort();
      const request = wire.LeaseGrantRequest.encode({ TTL: 100 });
      const options = { metadata: {}, timeoutMs: 5_000, signal: stop.signal };
      const call = channel.unary('/etcdserverpb.Lease/LeaseGrant', request, options);
      stop.abort();
      outcomes.push(await call.then(() => 'answered', describeStatus));
    }
    return outcomes;
  },
  'a stream with one response per request, ended by a half-close': async (channel) => {
    await grant(channel, 3);
    const stream = new RecordingStream(channel, '/etcdserverpb.Lease/LeaseKeepAlive');
    for (const ID of [3, 4, 3]) stream.call.write(wire.LeaseKeepAliveRequest.encode({ ID }));
    await stream.waitForMessages(3);
    stream.call.end();
    await stream.ended;
    stream.call.write(Buffer.of());
    stream.call.cancel();
    return [
      ...stream.messages.map((bytes) => String(wire.LeaseKeepAliveResponse.decode(bytes).TTL)),
      ...stream.outcomes,
    ];
  },
  'a stream that we cancel': async (channel) => {
    const stream = new RecordingStream(channel, '/etcdserverpb.Watch/Watch');
    const createRequest = { key: Buffer.from('k') };
    stream.call.write(wire.WatchRequest.encode({ requestUnion: 'createRequest', createRequest }));
    await stream.waitForMessages(1);
    stream.call.cancel();
    const syncOutcomes = stream.outcomes.length;
    await stream.ended;
    return [syncOutcomes, ...stream.outcomes];
  },
  'no request at all': async (channel) => {
    const outcomes: unknown[] = [];
    for (const path of ['/etcdserverpb.Lease/LeaseLeases', '/grpc.health.v1.Health/Watch']) {
      const stream = new RecordingStream(channel, path);
      stream.call.end();
      await stream.ended;
      outcomes.push(...stream.outcomes);
    }
    return outcomes;
  },
  'one request, many responses; a unary method as a stream': async (channel) => {
    const health = new RecordingStream(channel, '/grpc.health.v1.Health/Watch');
    health.call.write(wire.HealthCheckRequest.encode({}));
    health.call.end();
    await health.waitForMessages(1);
    health.call.cancel();
    await health.ended;
    const unary = new RecordingStream(channel, '/etcdserverpb.Lease/LeaseLeases');
    unary.call.write(Buffer.of());
    unary.call.end();
    await unary.ended;
    return [health.messages.length, ...health.outcomes, unary.messages.length, ...unary.outcomes];
  },
  'closed with a call in flight, and used afterwards': async (channel) => {
    const stream = new RecordingStream(channel, '/etcdserverpb.Watch/Watch');
    const createRequest = { key: Buffer.from('k') };
    stream.call.write(wire.WatchRequest.encode({ requestUnion: 'createRequest', createRequest }));
    await stream.waitForMessages(1);
    channel.close();
    await stream.ended;
    const after = new RecordingStream(channel, '/etcdserverpb.Watch/Watch');
    await after.ended;
    const ready = await channel.ready(100).catch((error: CallFailure) => error.grpcCode);
    return [...stream.outcomes, ...after.outcomes, await grant(channel, 9), ready];
  },
  'a reader that stops: nothing is lost, and the sender waits': async (channel) => {
    const stream = new RecordingStream(channel, '/etcdserverpb.Watch/Watch');
    const createRequest = { key: Buffer.from('k') };
    stream.call.write(wire.WatchRequest.encode({ requestUnion: 'createRequest', createRequest }));
    await stream.waitForMessages(1);
    stream.call.pause();
    const value = new Uint8Array(1_000_000);
    for (let i = 0; i < 12; i++) await put(channel, value);
    const whilePaused = stream.messages.length <= 2;
    stream.call.resume();
    let events = 0;
    for (let seen = 1; events < 12; seen++) {
      await stream.waitForMessages(seen + 1);
      events += wire.WatchResponse.decode(stream.messages[seen] as Uint8Array).events.length;
    }
    stream.call.cancel();
    await stream.ended;
    return [whilePaused, events];
  },
};

test.each(Object.entries(cases))('%s', async (_name, run) => {
  const [endpoint] = cluster.endpoints;
  const memory = cluster.process().connect(endpoint as string);
  const sockets = grpcConnect({ pingMs: 5_000 })(`127.0.0.1:${fixture.port}`);
  const expected = await run(sockets);
  const actual = await cluster.until(run(memory));
  sockets.close();
  memory.close();
  expect(actual).toEqual(expected);
  expect(expected.length).toBeGreaterThan(0);
});

test('fails while the member is down, and connects after it restarts', async () => {
  const process = cluster.process();
  const channel = process.connect(cluster.endpoints[0] as string);
  cluster.kill(0);
  const request = wire.LeaseGrantRequest.encode({ TTL: 100 });
  await cluster.until(async () => {
    const refused = await channel
      .unary('/etcdserverpb.Lease/LeaseGrant', request, { metadata: {}, timeoutMs: 5_000 })
      .catch((error: unknown) => error);
    expect(refused).toMatchObject({ grpcCode: 14, sent: false });
    const late = await channel.ready(1_000).catch((error: unknown) => error);
    expect(late).toMatchObject({ grpcCode: 14, sent: false });
    cluster.restart(0);
    await cluster.advance('2s');
    await channel.ready(1_000);
    channel.close();
    await expect(channel.ready(1_000)).rejects.toMatchObject({
      grpcCode: 14,
      message: expect.stringContaining('closed'),
    });
  });
});
