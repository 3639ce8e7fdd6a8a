/** Counts the socket writes and bytes that the server needs for responses that become ready in the same turn. */

import { once } from 'node:events';
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { afterEach, describe, expect, it } from 'vitest';
import { until } from '../../cluster/launcher/poll.ts';
import { Scheduler } from '../../src/platform/scheduler.ts';
import { transportErrors } from '../../src/server/api/wire/errors.ts';
import { GrpcServer } from '../../src/transport/grpc/server.ts';
import type { Outgoing, ServiceTable, Unary } from '../../src/transport/rpc/service.ts';
import { createUploadAccount } from '../support/upload-account.ts';

const response = Buffer.alloc(40, 'a');
const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, 40]), response]);
/** The sizes of an HTTP/2 frame header and of a gRPC message prefix. */
const frameHeaderBytes = 9;
const messagePrefixBytes = 5;

/** A unary response consists of the message, and of headers and trailers that are already in the HPACK table. */
const unaryBytesMax =
  frameHeaderBytes + 4 + (frameHeaderBytes + messagePrefixBytes + response.length) + frameHeaderBytes + 4;
const streamedBytesMax = frameHeaderBytes + messagePrefixBytes + response.length;

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

interface WriteCounts {
  writes: number;
  bytes: number;
}

async function serve(
  table: ServiceTable,
): Promise<{ readonly connection: ClientHttp2Session; readonly counts: WriteCounts }> {
  const counts: WriteCounts = { writes: 0, bytes: 0 };
  const grpc = new GrpcServer(table, {
    receiveBytesMax: 1_000_000,
    streamsPerConnectionMax: 1_000,
    streamBufferBytesMax: 1_000_000,
    scheduler: new Scheduler(),
    errors: transportErrors((error) => {
      throw error;
    }),
  });
  const server: Server = createServer((socket) => {
    socket.on('error', () => undefined);
    count(socket, counts);
    grpc.serve({
      socket,
      setTimeout: () => undefined,
      onTimeout: () => undefined,
      trackBufferedBytes: () => undefined,
      tryReserve: () => true,
      full: false,
      uploads: createUploadAccount(),
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const connection = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  closers.push(() => {
    connection.destroy();
    grpc.close();
    server.close();
  });
  await once(connection, 'localSettings');
  return { connection, counts };
}

function openStream(connection: ClientHttp2Session, path: string): ClientHttp2Stream {
  return connection.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' });
}

/** Returns the gRPC status and the body of the response. */
async function callUnary(connection: ClientHttp2Session, path: string): Promise<[string, Buffer]> {
  const stream = openStream(connection, path).end(framed);
  const [[trailers], body] = await Promise.all([once(stream, 'trailers'), buffer(stream)]);
  return [trailers['grpc-status'], body];
}

function count(socket: Socket, counts: WriteCounts): void {
  const write = socket.write.bind(socket) as (chunk: Uint8Array) => boolean;
  socket.write = ((chunk: Uint8Array) => {
    counts.writes++;
    counts.bytes += chunk.length;
    return write(chunk);
  }) as Socket['write'];
}

/** Holds responses back and then releases them all at once. */
class ResponseGate {
  readonly #responders: (() => void)[] = [];
  #awaited: { readonly count: number; readonly reached: () => void } | undefined;

  hold(respond: () => void): void {
    this.#responders.push(respond);
    if (this.#awaited?.count === this.#responders.length) this.#awaited.reached();
  }

  /** Resolves when `count` responses are held and related I/O has settled. */
  async waitFor(count: number): Promise<void> {
    await new Promise<void>((reached) => {
      this.#awaited = { count, reached };
      if (this.#responders.length === count) reached();
    });
    for (let turns = 0; turns < 5; turns++) await new Promise<void>((resolve) => setImmediate(resolve));
  }

  release(): void {
    for (const respond of this.#responders.splice(0)) respond();
  }
}

describe('responses of one turn', () => {
  it('are sent in one write, for 100 unary calls on one connection', async () => {
    const gate = new ResponseGate();
    const call: Unary = (_request, _ctx, reply) => gate.hold(() => reply.done(response));
    const { connection, counts } = await serve({ '/a.B/C': { kind: 'unary', call } });
    for (const calls of [1, 100, 1]) {
      const responses = Array.from({ length: calls }, () => callUnary(connection, '/a.B/C'));
      await gate.waitFor(calls);
      Object.assign(counts, { writes: 0, bytes: 0 });
      gate.release();
      for (const result of await Promise.all(responses)) expect(result).toEqual(['0', framed]);
      expect(counts.writes, `${calls} calls`).toBe(1);
      // The first response on a connection has literal headers, so it is larger.
      if (calls === 100) expect(counts.bytes / calls).toBeLessThanOrEqual(unaryBytesMax);
    }
  });

  it('are sent in one write, on one stream and on 100 streams', async () => {
    const gate = new ResponseGate();
    const outgoings: Outgoing[] = [];
    const call = (incoming: { listen(sink: { message(): void; end(): void }): void }, outgoing: Outgoing): void => {
      outgoings.push(outgoing);
      incoming.listen({
        message: () => gate.hold(() => void outgoing.write(response)),
        end: () => outgoing.end(),
      });
    };
    const { connection, counts } = await serve({ '/a.B/S': { kind: 'bidi', call } });
    let receivedBytes = 0;
    const streams = Array.from({ length: 100 }, () => openStream(connection, '/a.B/S'));
    for (const stream of streams) stream.on('data', (chunk) => (receivedBytes += chunk.length));
    for (const [round, from] of [streams, streams, streams.map(() => streams[0])].entries()) {
      receivedBytes = 0;
      for (const stream of from) stream.write(framed);
      await gate.waitFor(100);
      Object.assign(counts, { writes: 0, bytes: 0 });
      gate.release();
      await until(() => receivedBytes === 100 * framed.length);
      expect(counts.writes).toBe(1);
      // The first response on a stream includes its headers.
      if (round > 0) expect(counts.bytes / 100).toBeLessThanOrEqual(streamedBytesMax);
    }
    expect(outgoings).toHaveLength(100);
  });
});
