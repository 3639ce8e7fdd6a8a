/** A raw connection to the peer port that sends arbitrary bytes and records the frames received. */
import { connect, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { peerFrameBytesMax } from '../../../src/base/limits.ts';
import { type Hello, localPeerInfo, writeHello } from '../../../src/transport/peer/handshake/hello.ts';
import { type Rejection, readRejection } from '../../../src/transport/peer/handshake/rejection.ts';
import { type SecretMap, writeSecrets } from '../../../src/transport/peer/handshake/secrets.ts';
import type { ByteWriter } from '../../../src/transport/peer/wire/byte-writer.ts';
import { type Frame, FrameParser, type FrameType, FrameWriter } from '../../../src/transport/peer/wire/frame.ts';
import { MemorySecrets, testCluster, until } from './member.ts';

export function encodeFrame(type: FrameType, fill: (writer: ByteWriter) => void): Buffer {
  return Buffer.concat(new FrameWriter().frame(type, fill)!.pieces as Buffer[]);
}

/** A hello from the first boot of member 1 to member 2. */
export const validHello: Hello = {
  clusterId: testCluster,
  member: 1n,
  target: 2n,
  boot: 1,
  token: 0n,
  purpose: 'messages',
  challenge: 1n,
  ...localPeerInfo(),
};

/** Encodes `validHello` with overrides. */
export function encodeHello(overrides: Partial<Hello> = {}): Buffer {
  return encodeFrame('hello', (writer) => writeHello(writer, { ...validHello, ...overrides }));
}

export function encodeSecrets(known: SecretMap): Buffer {
  return encodeFrame('marks', (writer) => writeSecrets(writer, { known, learn: () => Promise.resolve() }));
}

/** All that a dialer sends in a handshake: the hello, and the correct secret of its sender. */
export function encodeHandshake(overrides: Partial<Hello> = {}): Buffer {
  const { known } = new MemorySecrets(overrides.member ?? validHello.member);
  return Buffer.concat([encodeHello(overrides), encodeSecrets(known)]);
}

export class RawPeer {
  readonly socket: Socket;
  readonly frames: Frame[] = [];
  closed = false;
  readonly #parser = new FrameParser(peerFrameBytesMax);

  /** `from` is the local address, such as 127.0.0.2. */
  constructor(port: number, from = '127.0.0.1') {
    this.socket = connect({ host: '127.0.0.1', port, localAddress: from });
    this.socket.on('data', (chunk: Buffer) => {
      this.#parser.push(Buffer.from(chunk));
      for (let next = this.#parser.next(); next !== undefined; next = this.#parser.next()) {
        if (typeof next === 'string') throw new Error(next);
        if (next.type !== 'ping' && next.type !== 'pong') this.frames.push(next);
      }
    });
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.closed = true;
    });
    onTestFinished(() => void this.socket.destroy());
  }

  get lastFrameType(): FrameType | undefined {
    return this.frames.at(-1)?.type;
  }

  get rejection(): Rejection | undefined {
    const last = this.frames.at(-1);
    return last?.type === 'refusal' ? readRejection(last.body) : undefined;
  }

  send(bytes: Uint8Array): this {
    this.socket.write(bytes);
    return this;
  }

  async whenClosed(): Promise<void> {
    await until('the connection is closed', () => this.closed);
  }

  async whenResponded(): Promise<void> {
    await until('a response', () => this.frames.length > 0 || this.closed);
  }
}
