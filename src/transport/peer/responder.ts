/** Writes the frames with which the accepting side responds to a dialer: a hello, a rejection or a last response. */
import type { MemberId } from '../../core/raft/entry.ts';
import type { Channel } from './channel.ts';
import { createHello, type PeerContext } from './dial.ts';
import { type Hello, writeHello } from './handshake/hello.ts';
import { type Rejection, type RejectionReason, writeRejection } from './handshake/rejection.ts';
import { computeProof } from './handshake/secrets.ts';
import { steadyClockMs } from './steady-clock.ts';
import type { ByteWriter } from './wire/byte-writer.ts';
import type { FrameType } from './wire/frame.ts';

export interface RejectionListener {
  /** A connection was rejected. `member` is undefined if the dialer did not identify itself. */
  onRejected(address: string, member: MemberId | undefined, rejection: Rejection): void;
}

export class Responder {
  readonly #context: PeerContext;
  readonly #listener: RejectionListener;

  constructor(context: PeerContext, listener: RejectionListener) {
    this.#context = context;
    this.#listener = listener;
  }

  sendHello(channel: Channel, hello: Hello): void {
    const proof = proveIdentity(hello, this.#context);
    const response = {
      ...createHello(this.#context.local, hello.member, hello.purpose),
      proof,
      clockMs: steadyClockMs(),
    };
    channel.write('hello', (writer) => writeHello(writer, response));
  }

  /** Sends a rejection with a proof of this member's secret, and reports it for the log. */
  reject(channel: Channel, hello: Hello | undefined, rejection: Rejection): void {
    const proof = hello === undefined ? undefined : proveIdentity(hello, this.#context, rejection.reason);
    this.sendRejection(channel, { ...rejection, proof });
    this.#listener.onRejected(channel.address, hello?.member, rejection);
  }

  /** Unlike `reject`, it neither proves nor reports. `refusal` is the wire name of a rejection. */
  sendRejection(channel: Channel, rejection: Rejection): void {
    this.respond(channel, 'refusal', (writer) => writeRejection(writer, rejection));
  }

  /** Sends a last frame and closes the connection. */
  respond(channel: Channel, type: FrameType, fill: (writer: ByteWriter) => void): void {
    channel.write(type, fill);
    channel.close('answered', this.#context.timings.closeMs);
  }
}

/** Proves this member's secret to a dialer (S9). Returns undefined for a boot query, and before the start. */
function proveIdentity(hello: Hello, { local, secrets }: PeerContext, reason?: RejectionReason): string | undefined {
  const secret = secrets()?.known.get(local.self);
  return secret === undefined || hello.challenge === undefined ? undefined : computeProof(secret, hello, reason);
}
