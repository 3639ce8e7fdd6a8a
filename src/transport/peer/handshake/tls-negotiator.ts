/**
 * The first stage of an incoming peer connection. It distinguishes TLS from plaintext by the first bytes, runs the TLS handshake, and
 * limits the sockets in this stage.
 */
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { unauthenticatedPeersPerAddressMax } from '../../../base/limits.ts';
import type { TlsAcceptor } from '../../tls/acceptor.ts';
import { frameHeaderBytes } from '../wire/frame.ts';
import { helloMagic } from './hello.ts';

/** The schemes that a listen address accepts. */
export interface Schemes {
  readonly plain: boolean;
  readonly secure: boolean;
}

/** A connection that is ready for its first frame. With TLS, `secure` is the same socket. */
export interface NegotiatedSocket {
  readonly socket: Socket;
  readonly secure: TLSSocket | undefined;
}

export class TlsNegotiator {
  readonly #tls: TlsAcceptor | undefined;
  readonly #timeoutMs: number;
  readonly #onReady: (connection: NegotiatedSocket) => void;
  /** Oldest first. */
  readonly #pending = new Set<Socket>();

  constructor(tls: TlsAcceptor | undefined, timeoutMs: number, onReady: (connection: NegotiatedSocket) => void) {
    this.#tls = tls;
    this.#timeoutMs = timeoutMs;
    this.#onReady = onReady;
  }

  accept(socket: Socket, { plain, secure }: Schemes): void {
    const tls = secure ? this.#tls : undefined;
    if (tls === undefined) {
      this.#onReady({ socket, secure: undefined });
      return;
    }
    this.#track(socket);
    const startTls = (): void =>
      tls.accept(socket, (tlsSocket) => {
        this.#pending.delete(socket);
        this.#onReady({ socket: tlsSocket, secure: tlsSocket });
      });
    if (!plain) startTls();
    else
      detectPlaintext(socket, (isPlain) => {
        if (!isPlain) startTls();
        else if (this.#pending.delete(socket)) this.#onReady({ socket, secure: undefined });
      });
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

/** Peeks at the first bytes. A plaintext hello has its magic right after the frame header. */
function detectPlaintext(socket: Socket, onDetected: (isPlain: boolean) => void): void {
  let first: Buffer = Buffer.alloc(0);
  const onReadable = (): void => {
    const bytes: Buffer | null = socket.read();
    if (bytes === null) return;
    first = Buffer.concat([first, bytes]);
    if (first.length < frameHeaderBytes + helloMagic.length) return;
    socket.off('readable', onReadable);
    // Leaves the socket paused for the next reader.
    socket.pause();
    socket.unshift(first);
    onDetected(first.subarray(frameHeaderBytes, frameHeaderBytes + helloMagic.length).equals(helloMagic));
  };
  socket.on('readable', onReadable);
}
