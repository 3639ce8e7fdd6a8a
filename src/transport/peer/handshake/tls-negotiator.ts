/**
 * The first stage of an incoming peer connection. It distinguishes TLS from plaintext by the first bytes, runs the TLS
 * handshake, and limits the sockets in this stage.
 */
import type { Socket } from 'node:net';
import { unauthenticatedPeersPerAddressMax } from '../../../base/limits.ts';
import { peek } from '../../socket/peek.ts';
import type { TlsAcceptor } from '../../tls/acceptor.ts';
import { frameHeaderBytes } from '../wire/frame.ts';
import { helloMagic } from './hello.ts';

/** The schemes that a listen address accepts. */
export interface Schemes {
  readonly plain: boolean;
  readonly secure: boolean;
}

export class TlsNegotiator {
  readonly #tls: TlsAcceptor | undefined;
  readonly #timeoutMs: number;
  readonly #onReady: (socket: Socket) => void;
  /** Oldest first. */
  readonly #pending = new Set<Socket>();

  /** `onReady` receives a plaintext or TLS socket that is ready for its first frame. */
  constructor(tls: TlsAcceptor | undefined, timeoutMs: number, onReady: (socket: Socket) => void) {
    this.#tls = tls;
    this.#timeoutMs = timeoutMs;
    this.#onReady = onReady;
  }

  accept(socket: Socket, { plain, secure }: Schemes): void {
    const tls = secure ? this.#tls : undefined;
    if (tls === undefined) {
      this.#onReady(socket);
      return;
    }
    this.#track(socket);
    const startTls = (): void =>
      tls.accept(socket, (tlsSocket) => {
        this.#pending.delete(socket);
        this.#onReady(tlsSocket);
      });
    if (!plain) {
      startTls();
    } else {
      peek(socket, isPlaintext, (isPlain) => {
        // Leaves the socket paused for the next reader.
        socket.pause();
        if (!isPlain) startTls();
        else if (this.#pending.delete(socket)) this.#onReady(socket);
      });
    }
  }

  close(): void {
    for (const socket of this.#pending) socket.destroy();
  }

  #track(socket: Socket): void {
    const sameHost = [...this.#pending].filter(({ remoteAddress }) => remoteAddress === socket.remoteAddress);
    if (sameHost.length >= unauthenticatedPeersPerAddressMax) sameHost[0]?.destroy();
    this.#pending.add(socket);
    const timer = setTimeout(() => {
      if (this.#pending.has(socket)) socket.destroy();
    }, this.#timeoutMs);
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      clearTimeout(timer);
      this.#pending.delete(socket);
    });
  }
}

/** In plaintext, `helloMagic` follows the header of the first frame. Undefined if there are too few bytes to tell. */
function isPlaintext(bytes: Buffer): boolean | undefined {
  const end = frameHeaderBytes + helloMagic.length;
  return bytes.length < end ? undefined : bytes.subarray(frameHeaderBytes, end).equals(helloMagic);
}
