/** Tests the write path of `GrpcConnection` on a fake socket. */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { expect, test } from 'vitest';
import { SharedLimit } from '../../../src/base/shared-limit.ts';
import { GrpcConnection, type GrpcHost } from '../../../src/transport/grpc/connection.ts';
import type { AcceptedConnection } from '../../../src/transport/grpc/listener/protocol-server.ts';
import { SocketOutput } from '../../../src/transport/grpc/socket-output.ts';
import { writerBytes } from '../../../src/transport/http2/connection.ts';
import { FrameWriter } from '../../../src/transport/http2/frame-writer.ts';
import type { Stream } from '../../../src/transport/http2/stream.ts';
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

  destroy(): void {
    this.destroyed = true;
  }

  write(bytes: Uint8Array): boolean {
    if (this.destroyed) this.writesAfterDestroy++;
    else this.writableLength += bytes.length;
    return false;
  }
}

test('stops writing when the send budget destroys its socket', () => {
  const socket = new StuckSocket();
  const streams: Stream[] = [];
  const accepted = {
    socket: socket as unknown as Socket,
    trackBufferedBytes() {},
    setTimeout() {},
    onTimeout() {},
    full: false,
    uploads: createUploadAccount(),
    tryReserve: () => {
      socket.destroy();
      return true;
    },
  } satisfies AcceptedConnection;
  const host = {
    options: { streamsPerConnectionMax: 10 },
    streamLimit: new SharedLimit(100),
    requestSend() {},
    recordRead: () => true,
    onRequest: (_: unknown, stream: Stream) => streams.push(stream),
  } as unknown as GrpcHost;
  const connection = new GrpcConnection(accepted, host);
  connection.listen();
  const windows = [settings([4, large]), windowUpdate(0, large)];
  socket.emit('data', Buffer.concat([preface, emptySettings, ...windows, headers(1)]));
  streams[0]?.sendMessage(Buffer.alloc(8 * writerBytes));
  connection.send(new FrameWriter(writerBytes));
  expect([socket.destroyed, socket.writesAfterDestroy]).toEqual([true, 0]);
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
