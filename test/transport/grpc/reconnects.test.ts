/** Tests for how long an unavailable member lets a gRPC client use each connection: from the preface to the GOAWAY. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { transportErrors } from '../../../src/server/api/wire/errors.ts';
import { GrpcServer } from '../../../src/transport/grpc/server.ts';
import { http2Preface } from '../../cluster/support/helpers.ts';
import { createUploadAccount } from '../../support/upload-account.ts';

const stepMs = 10;
const goAwayType = 7;
let server: GrpcServer;
let isUnavailable: boolean;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
  isUnavailable = true;
  const limits = { receiveBytesMax: 1_000, streamBufferBytesMax: 1_000, streamsPerConnectionMax: 1 };
  const errors = transportErrors((error) => expect.unreachable(String(error)));
  server = new GrpcServer({}, { ...limits, scheduler: new Scheduler(), errors, isUnavailable: () => isUnavailable });
});

afterEach(() => {
  server.close();
  vi.useRealTimers();
});

/** Returns a function that gives the connection's state, as a gRPC client sees it. */
function connect(): () => 'connecting' | 'ready' | 'draining' {
  const types: number[] = [];
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      for (let at = 0; at < chunk.length; at += 9 + chunk.readUIntBE(at, 3)) types.push(chunk[at + 3]);
      done();
    },
  }) as Socket;
  const unlimited = { trackBufferedBytes() {}, setTimeout() {}, onTimeout() {}, full: false, tryReserve: () => true };
  server.serve({ socket, uploads: createUploadAccount(), ...unlimited });
  socket.push(http2Preface);
  return () => (types.length === 0 ? 'connecting' : types.includes(goAwayType) ? 'draining' : 'ready');
}

async function advance(ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= stepMs) {
    vi.advanceTimersByTime(stepMs);
    await new Promise(setImmediate);
    await new Promise(setImmediate);
  }
}

/** Follows a client that replaces its connection after each GOAWAY. */
async function reconnectFor(ms: number): Promise<{ connections: number; readyShare: number }> {
  let [state, connections, readyMs] = [connect(), 1, 0];
  for (let left = ms; left > 0; left -= stepMs) {
    await advance(stepMs);
    if (state() === 'ready') readyMs += stepMs;
    if (state() === 'draining') [state, connections] = [connect(), connections + 1];
  }
  return { connections, readyShare: readyMs / ms };
}

test('V13: while leases of 5 s are at risk, a client with other endpoints can seldom pick this one', async () => {
  await advance(500);
  const { readyShare } = await reconnectFor(3_000);
  expect(readyShare).toBeGreaterThan(0);
  expect(readyShare).toBeLessThan(0.2);
});

test('V13: a client with one address gets ten attempts in two seconds', async () => {
  expect((await reconnectFor(2_000)).connections).toBeGreaterThanOrEqual(10);
});

test('a delayed connection is ready as soon as the member serves again, and stays so', async () => {
  await advance(3_000);
  const state = connect();
  await advance(100);
  expect(state()).toBe('connecting');
  isUnavailable = false;
  await advance(50);
  expect(state()).toBe('ready');
  await advance(2_000);
  expect(state()).toBe('ready');
});

test('a client that has only this member is not delayed after the first seconds', async () => {
  await advance(5_000);
  expect(await reconnectFor(2_000)).toEqual({ connections: 1, readyShare: 1 });
});
