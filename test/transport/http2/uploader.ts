/**
 * An in-memory gRPC client that obeys HTTP/2 flow control (RFC 9113 §6.9), and chooses in different ways which stream
 * sends next.
 */
import type { Prng } from '../../../src/base/prng.ts';
import { http2Frame } from '../../cluster/support/helpers.ts';
import { data, headers, type ReceivedFrame, reset } from './client.ts';

/** grpc-go serves its streams round-robin. Clients with priorities prefer some. */
export const interleavings = ['roundRobin', 'oldestFirst', 'newestFirst', 'random'] as const;

export interface Transfer {
  readonly id: number;
  readonly isStream: boolean;
  /** The sizes of its messages, with their prefixes. */
  readonly sizes: readonly number[];
  /** After this many bytes, the client cancels the request or stalls. */
  readonly stop?: { readonly atBytes: number; readonly by: 'cancel' | 'stall' };
}

interface OpenTransfer extends Transfer {
  sentBytes: number;
  /** Window updates minus sent bytes. The window is this plus the initial window. */
  creditBytes: number;
  message: number;
  offset: number;
}

export class Uploader {
  readonly #random: Prng;
  readonly #interleaving: (typeof interleavings)[number];
  readonly #unopened: Transfer[];
  #open: OpenTransfer[] = [];
  #initialWindow = 65_535;
  #connectionWindow = 65_535;
  #unacknowledgedSettings = 0;

  constructor(random: Prng, interleaving: (typeof interleavings)[number], transfers: readonly Transfer[]) {
    this.#random = random;
    this.#interleaving = interleaving;
    this.#unopened = [...transfers];
  }

  receive({ type, flags, id, payload }: ReceivedFrame): void {
    if (type === 4 && flags === 0) this.#unacknowledgedSettings++;
    if (type === 4) {
      for (let at = 0; at < payload.length; at += 6) {
        if (payload.readUInt16BE(at) === 4) this.#initialWindow = payload.readUInt32BE(at + 2);
      }
    }
    if (type !== 8) return;
    const transfer = this.#open.find((each) => each.id === id);
    if (id === 0) this.#connectionWindow += payload.readUInt32BE(0);
    else if (transfer !== undefined) transfer.creditBytes += payload.readUInt32BE(0);
  }

  /** Returns the next frame, or undefined if the client has nothing that it may send. */
  nextFrame(): Buffer | undefined {
    if (this.#unacknowledgedSettings > 0) {
      this.#unacknowledgedSettings--;
      return http2Frame(4, 1, 0);
    }
    const ready = this.#connectionWindow > 0 ? this.#open.filter((each) => this.#window(each) > 0) : [];
    if (this.#unopened.length > 0 && (ready.length === 0 || this.#random.chance(0.5))) {
      const transfer = this.#unopened.shift() as Transfer;
      this.#open.push({ ...transfer, sentBytes: 0, creditBytes: 0, message: 0, offset: 0 });
      return headers(transfer.id);
    }
    if (ready.length === 0) return undefined;
    if (this.#interleaving === 'random') return this.#send(this.#random.pick(ready));
    const transfer = ready.at(this.#interleaving === 'newestFirst' ? -1 : 0) as OpenTransfer;
    if (this.#interleaving === 'roundRobin') this.#open = [...this.#open.filter((each) => each !== transfer), transfer];
    return this.#send(transfer);
  }

  #window({ creditBytes }: OpenTransfer): number {
    return this.#initialWindow + creditBytes;
  }

  #send(transfer: OpenTransfer): Buffer | undefined {
    const { id, sizes, stop, offset } = transfer;
    const bytesToStop = (stop?.atBytes ?? Number.POSITIVE_INFINITY) - transfer.sentBytes;
    if (bytesToStop === 0) {
      this.#close(transfer);
      return stop?.by === 'cancel' ? reset(id) : this.nextFrame();
    }
    const size = sizes[transfer.message] as number;
    const frameBytes = this.#random.chance(0.05) ? this.#random.between(1, 8) : 16_384;
    const bytes = Math.min(frameBytes, size - offset, bytesToStop, this.#window(transfer), this.#connectionWindow);
    const body = Buffer.alloc(bytes);
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(size - 5, 1);
    if (offset < 5) prefix.copy(body, 0, offset);
    transfer.sentBytes += bytes;
    transfer.creditBytes -= bytes;
    this.#connectionWindow -= bytes;
    transfer.offset = (offset + bytes) % size;
    const isLast = transfer.offset === 0 && ++transfer.message === sizes.length;
    if (isLast) this.#close(transfer);
    return data(id, body, isLast && !transfer.isStream);
  }

  #close(transfer: OpenTransfer): void {
    this.#open = this.#open.filter((each) => each !== transfer);
  }
}
