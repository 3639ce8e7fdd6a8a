/**
 * Rejects connections over the limit, giving the reason in an HTTP/1.1 503 response or an HTTP/2 GOAWAY, which clients
 * show in their errors. Only a few sockets are kept open for this, briefly. The others are destroyed at once.
 */
import type { Socket } from 'node:net';
import { FrameWriter } from '../../http2/frame-writer.ts';
import { errorCodes, frameHeaderBytes, frameTypes } from '../../http2/protocol.ts';
import { clientConnectionLimit } from '../../socket/open-files.ts';
import { peek } from '../../socket/peek.ts';
import { detectProtocol } from './detect-protocol.ts';

/** Rejected sockets that stay open are limited to this fraction of the connection limit, and to `lingeringMax`. */
const lingeringShare = 1 / 16;
const lingeringMax = 100;
/** gRPC clients reconnect without backoff once they receive the server's preface, so it and the GOAWAY are delayed. */
const goAwayAfterMs = 1_000;
const lingerMsMax = 2_000;

export class ConnectionRejector {
  readonly #sockets = new Set<Socket>();

  /** Takes ownership of a socket, which must have an 'error' listener. */
  reject(socket: Socket, cause: string): void {
    if (this.#sockets.size >= Math.min(lingeringMax, clientConnectionLimit() * lingeringShare)) {
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    const text = `leasehold: too many connections: ${cause}`;
    const timers = [setTimeout(() => socket.destroy(), lingerMsMax)];
    socket.once('close', () => {
      this.#sockets.delete(socket);
      for (const timer of timers) clearTimeout(timer);
    });
    peek(socket, detectProtocol, (protocol) => {
      // Closing a socket with unread input resets it, which discards the response.
      socket.resume();
      if (protocol === 'http1') socket.end(formatUnavailable(`${text}\n`));
      else if (protocol === 'http2') timers.push(setTimeout(() => socket.end(encodeGoAway(text)), goAwayAfterMs));
      else socket.destroy();
    });
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }
}

function formatUnavailable(body: string): string {
  const header = ['HTTP/1.1 503 Service Unavailable', 'content-type: text/plain', `content-length: ${body.length}`];
  return `${header.join('\r\n')}\r\nconnection: close\r\n\r\n${body}`;
}

/** The server preface, a SETTINGS frame, must come first. */
function encodeGoAway(text: string): Buffer {
  const reason = Buffer.from(text);
  const payloadBytes = 8 + reason.length;
  const out = new FrameWriter(2 * frameHeaderBytes + payloadBytes);
  out.writeFrameHeader(0, frameTypes.settings, 0, 0);
  out.writeFrameHeader(payloadBytes, frameTypes.goAway, 0, 0);
  // The id of the last processed stream.
  out.writeUint32(0);
  out.writeUint32(errorCodes.enhanceYourCalm);
  out.writeBytes(reason, 0, reason.length);
  return out.written;
}
