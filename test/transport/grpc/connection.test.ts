/** Tests the write path of `GrpcConnection` on a fake socket. */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { expect, test } from 'vitest';
import { grpcGoawayMsMax } from '../../../src/base/limits.ts';
import { SharedLimit } from '../../../src/base/shared-limit.ts';
import { Call } from '../../../src/transport/grpc/call.ts';
import { GrpcConnection, type GrpcHost } from '../../../src/transport/grpc/connection.ts';
import type { AcceptedConnection } from '../../../src/transport/grpc/listener/protocol-server.ts';
import { SocketOutput } from '../../../src/transport/grpc/socket-output.ts';
import { writerBytes } from '../../../src/transport/http2/connection.ts';
import { FrameWriter } from '../../../src/transport/http2/frame-writer.ts';
import type { RequestHeaders } from '../../../src/transport/http2/request-headers.ts';
import type { Stream } from '../../../src/transport/http2/stream.ts';
import { RpcError } from '../../../src/transport/rpc/status.ts';
import { createUploadAccount } from '../../support/upload-account.ts';
import { emptySettings, headers, preface, settings, windowUpdate } from '../http2/client.ts';

const large = 2 ** 30;

/** A socket that never drains. */
class StuckSocket extends EventEmitter {
  readonly remoteAddress = '127.0.0.1';
  readonly writableEnded = false;
  destroyed = false;
  writableLength = 0;
  writesAfterDestroy = 0;

  resume(): void {}

  end(): void {}

  destroy(): void {
    this.destroyed = true;
  }

  write(bytes: Uint8Array): boolean {
    if (this.destroyed) this.writesAfterDestroy++;
    else this.writableLength += bytes.length;
    return false;
  }
}

/** Returns a connection whose client has opened one stream. */
function connect(socket: StuckSocket, overrides: Partial<AcceptedConnection> = {}) {
  const requests: [Stream, RequestHeaders][] = [];
  const accepted: AcceptedConnection = {
    socket: socket as unknown as Socket,
    trackBufferedBytes() {},
    setTimeout() {},
    onTimeout() {},
    full: false,
    uploads: createUploadAccount(),
    tryReserve: () => true,
    ...overrides,
  };
  const host = {
    options: { streamsPerConnectionMax: 10 },
    streamLimit: new SharedLimit(100),
    requestSend() {},
    recordRead: () => true,
    onRequest: (_: unknown, ...request: [Stream, RequestHeaders]) => requests.push(request),
  } as unknown as GrpcHost;
  const connection = new GrpcConnection(accepted, host);
  connection.listen();
  const windows = [settings([4, large]), windowUpdate(0, large)];
  socket.emit('data', Buffer.concat([preface, emptySettings, ...windows, headers(1)]));
  const [stream, requestHeaders] = requests[0] as [Stream, RequestHeaders];
  return { connection, stream, requestHeaders };
}

test('stops writing when the send budget destroys its socket', () => {
  const socket = new StuckSocket();
  const { connection, stream } = connect(socket, {
    tryReserve: () => {
      socket.destroy();
      return true;
    },
  });
  stream.sendMessage(Buffer.alloc(8 * writerBytes));
  connection.send(new FrameWriter(writerBytes));
  expect([socket.destroyed, socket.writesAfterDestroy]).toEqual([true, 0]);
});

test('an idle timeout keeps the deadline of a connection that has ended', () => {
  let timeoutMs = Number.POSITIVE_INFINITY;
  let onTimeout: (() => void) | undefined;
  const { connection } = connect(new StuckSocket(), {
    setTimeout(ms) {
      timeoutMs = ms;
    },
    onTimeout(callback) {
      onTimeout = callback;
    },
  });
  connection.closeUnresponsive();
  connection.send(new FrameWriter(writerBytes));
  connection.shutdownIdle();
  onTimeout?.();
  expect(timeoutMs).toBe(grpcGoawayMsMax);
});

test('a call that fails in the middle of a message ends with its error', () => {
  const { connection, stream, requestHeaders } = connect(new StuckSocket());
  const call = new Call(stream, requestHeaders, connection);
  stream.handler = call;
  const { signal } = call;
  const error = new RpcError('DeadlineExceeded', 'too late');
  call.isMidMessage = true;
  call.fail(error);
  expect(signal.reason).toBe(error);
});

test('a write buffer counts only until the socket has been empty', () => {
  const socket = new StuckSocket();
  const output = new SocketOutput(socket as unknown as Socket);
  const writer = new FrameWriter(writerBytes);
  writer.writeBytes(Buffer.alloc(writerBytes / 2), 0, writerBytes / 2);
  output.write(writer);
  expect(output.bufferedBytes).toBe(writerBytes);
  socket.writableLength = 0;
  writer.writeByte(1);
  output.write(writer);
  expect(output.bufferedBytes).toBe(1);
});
