/**
 * Runs concurrent uploads through HTTP/2, `Call` and `UploadBudget` in random but reproducible orders (V6,
 * docs/internals/uploads.md). Memory is measured from the frames that the server has read, not from the budget's
 * counters.
 */

import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { type UploadAccount, UploadBudget } from '../../../src/base/upload-budget.ts';
import { transportErrors } from '../../../src/server/api/wire/errors.ts';
import { Call, type CallConnection } from '../../../src/transport/grpc/call.ts';
import type { Method } from '../../../src/transport/rpc/service.ts';
import { emptySettings, Http2Client, preface } from './client.ts';
import { interleavings, type Transfer, Uploader } from './uploader.ts';

const mib = 2 ** 20;
const reservedBytesMax = 2 * mib;
const renewalStreamId = 1;

/** A connection with a delay in both directions. Its unary requests wait for admission until `admit` is called. */
class Link {
  readonly server = new Http2Client(10_000);
  readonly transfers: ReadonlyMap<number, Transfer>;
  /** By stream: the sizes of the messages that the method has received, and the bytes read since the last of them. */
  readonly delivered = new Map<number, number[]>();
  readonly #partialBytes = new Map<number, number>();
  readonly rejected = new Set<number>();
  /** The client's process is stopped. */
  isPaused = false;
  readonly #uploader: Uploader;
  readonly #uploads: UploadAccount;
  readonly #inFlight: Buffer[] = [];
  readonly #ready: { run(): void }[] = [];
  readonly #queued: { readonly bytes: number; admit(): void }[] = [];

  constructor(budget: UploadBudget, random: Prng, transfers: readonly Transfer[]) {
    this.transfers = new Map(transfers.map((transfer) => [transfer.id, transfer]));
    this.#uploader = new Uploader(random, random.pick(interleavings), transfers);
    const { streams } = this.server.connection;
    const uploads = budget.account();
    this.#uploads = uploads;
    uploads.enableThrottle(streams.receiveWindows);
    const connection = {
      options: {
        receiveBytesMax: 4 * mib,
        errors: transportErrors((error: unknown) => expect.unreachable(String(error))),
      },
      uploads,
      tryReserveResponse: () => true,
      addQueuedRequestBytes: (bytes: number) => streams.receiveWindows.addBacklog(bytes),
      encodeStatusMessage: (message: string) => message,
      runAfterChunk: (request: { run(): void }) => this.#ready.push(request),
    } as unknown as CallConnection;
    this.server.onCall = ({ stream, requestHeaders }) => {
      const call = new Call(stream, requestHeaders, connection);
      stream.handler = call;
      call.onEnd((reason) => {
        this.#partialBytes.delete(stream.id);
        if (String(reason).includes('too many requests')) this.rejected.add(stream.id);
      });
      this.delivered.set(stream.id, []);
      this.#partialBytes.set(stream.id, 0);
      call.begin(this.#createMethod(stream.id));
    };
    this.server.send(preface, emptySettings);
  }

  get partialBytes(): number {
    return [...this.#partialBytes.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  get queuedBytes(): number {
    return this.#queued.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  // Each step returns whether it did anything.

  clientWrite(): boolean {
    const frame = this.isPaused ? undefined : this.#uploader.nextFrame();
    return frame !== undefined && this.#inFlight.push(frame) > 0;
  }

  clientRead(): boolean {
    this.server.receive();
    const frame = this.isPaused ? undefined : this.server.received.shift();
    if (frame === undefined) return false;
    expect([3, 7], 'the server sends no RST_STREAM or GOAWAY').not.toContain(frame.type);
    this.#uploader.receive(frame);
    return true;
  }

  serverRead(): boolean {
    const frame = this.#inFlight.shift();
    if (frame === undefined) return false;
    const id = frame.readUInt32BE(5);
    const before = this.#partialBytes.get(id);
    if (frame[3] === 0 && before !== undefined) this.#partialBytes.set(id, before + frame.length - 9);
    // As time passes, the limits on the rate of frames are not reached.
    this.server.nowMs += 1;
    this.#uploads.recordInput();
    this.server.connection.read(frame, this.server.nowMs);
    for (const call of this.#ready.splice(0)) call.run();
    return true;
  }

  admit(): boolean {
    const request = this.#queued.shift();
    request?.admit();
    return request !== undefined;
  }

  #createMethod(id: number): Method {
    const message = ({ length }: Uint8Array): void => {
      this.delivered.get(id)?.push(length + 5);
      this.#partialBytes.set(id, 0);
    };
    if (this.transfers.get(id)?.isStream) {
      return { kind: 'bidi', call: (incoming) => incoming.listen({ message, end: () => {} }) };
    }
    return {
      kind: 'unary',
      call: (request, ctx, reply) => {
        message(request);
        ctx.onQueued?.(request.length);
        const admit = (): void => {
          ctx.onDequeued?.(request.length);
          reply.done(new Uint8Array(0));
        };
        this.#queued.push({ bytes: request.length, admit });
      },
    };
  }
}

/**
 * A stream of renewals, single and batched, and about 20 MB of uploads. Some exceed the reservations of a connection.
 */
function createTransfers(random: Prng, stopKinds: readonly ('cancel' | 'stall')[]): Transfer[] {
  const renewals = Array.from({ length: 60 }, () => random.pick([16, 10_000]));
  const typicalBytes = random.pick([100_000, 300_000, 900_000]);
  const transfers: Transfer[] = [{ id: renewalStreamId, isStream: true, sizes: renewals }];
  for (let totalBytes = 0; totalBytes < 20_000_000;) {
    const isStream = random.chance(0.2);
    const size = (): number => (random.chance(0.2) ? random.between(6, 40_000) : typicalBytes);
    const sizes = isStream ? [size(), size(), size()] : [size()];
    const isStopped = stopKinds.length > 0 && random.chance(0.15);
    const stop = isStopped
      ? { stop: { atBytes: random.between(1, (sizes[0] as number) - 1), by: random.pick(stopKinds) } }
      : {};
    transfers.push({ id: 2 * transfers.length + 1, isStream, sizes, ...stop });
    for (const bytes of sizes) totalBytes += bytes;
  }
  return transfers;
}

class Simulation {
  readonly budget: UploadBudget;
  readonly links: readonly Link[];
  partialBytesPeak = 0;
  heldBytesPeak = 0;
  readonly #random: Prng;

  constructor(seed: number, stopKinds: readonly ('cancel' | 'stall')[], unreservedBytesMax = 256 * mib) {
    const random = new Prng(seed);
    this.#random = random;
    this.budget = new UploadBudget({ perConnectionBytesMax: 0.75 * mib, reservedBytesMax, unreservedBytesMax });
    const createLink = (): Link => new Link(this.budget, random, createTransfers(random, stopKinds));
    this.links = Array.from({ length: random.between(1, 4) }, createLink);
  }

  /** Takes random steps until none is possible. */
  run({ admits = true, tickChance = 0 } = {}): void {
    const kinds = ['clientWrite', 'clientRead', 'serverRead', ...(admits ? (['admit'] as const) : [])] as const;
    const steps = this.links.flatMap((link) => kinds.map((kind) => () => link[kind]()));
    for (;;) {
      const step = this.#random.pick(steps);
      let count = 0;
      for (const countMax = this.#random.pick([1, 5, 200]); count < countMax && step();) count++;
      const partialBytes = this.links.reduce((sum, link) => sum + link.partialBytes, 0);
      const queuedBytes = this.links.reduce((sum, link) => sum + link.queuedBytes, 0);
      this.partialBytesPeak = Math.max(this.partialBytesPeak, partialBytes);
      this.heldBytesPeak = Math.max(this.heldBytesPeak, partialBytes + queuedBytes);
      if (this.#random.chance(tickChance)) this.budget.tick();
      if (count === 0 && !steps.some((other) => other())) return;
    }
  }

  /** Runs until the budget's timer has passed on the reservations of all stalled uploads. */
  runWithTicks(tickChance = 0): void {
    this.run({ tickChance });
    for (let ticks = 0; ticks < 200 && this.budget.reservedBytes > 0; ticks++) {
      this.budget.tick();
      this.run({ tickChance });
    }
  }

  expectAllDelivered({ mayReject = false } = {}): void {
    for (const link of this.links) {
      if (!mayReject) expect([...link.rejected]).toEqual([]);
      for (const { id, sizes, stop } of link.transfers.values()) {
        if (!link.rejected.has(id)) expect(link.delivered.get(id), `stream ${id}`).toEqual(stop ? [] : sizes);
      }
    }
  }

  expectNothingLeaked(): void {
    for (const link of this.links) link.server.connection.streams.abort();
    expect([this.budget.reservedBytes, this.budget.evictableBytes]).toEqual([0, 0]);
  }
}

const seeds = Array.from({ length: Number(process.env['UPLOAD_SEEDS'] ?? 5) }, (_, n) => n + 1);

test.each(seeds)('uploads finish without a timer in bounded memory, and do not stop renewals: seed %i', (seed) => {
  const simulation = new Simulation(seed, ['cancel']);
  simulation.run({ admits: false });
  for (const { delivered, transfers } of simulation.links) {
    expect(delivered.get(renewalStreamId)).toEqual(transfers.get(renewalStreamId)?.sizes);
  }
  simulation.run();
  simulation.expectAllDelivered();
  // A client may use its connection window of 4 MiB before it learns that it is throttled, and then a few KiB per
  // stream.
  expect(simulation.heldBytesPeak).toBeLessThan(reservedBytesMax + simulation.links.length * 5 * mib);
  simulation.expectNothingLeaked();
});

test.each(seeds)('stalled uploads do not block others, on any connection: seed %i', (seed) => {
  const simulation = new Simulation(seed, ['cancel', 'stall']);
  simulation.runWithTicks();
  simulation.expectAllDelivered();
  simulation.expectNothingLeaked();
});

test.each(seeds)('paused clients block no other, and resume without a burst: seed %i', (seed) => {
  const simulation = new Simulation(seed, []);
  simulation.run({ admits: false });
  const [live, ...others] = simulation.links.toReversed();
  const paused = others.length > 0 ? others : simulation.links;
  for (const link of paused) link.isPaused = true;
  simulation.runWithTicks();
  if (others.length > 0) {
    for (const { id, sizes } of live.transfers.values()) expect(live.delivered.get(id)).toEqual(sizes);
  }
  for (const link of paused) link.isPaused = false;
  simulation.run({ admits: false });
  simulation.run();
  simulation.expectAllDelivered();
  expect(simulation.heldBytesPeak).toBeLessThan(reservedBytesMax + simulation.links.length * 6 * mib);
});

test.each(seeds)('the limits hold when reservations are revoked at any time: seed %i', (seed) => {
  const simulation = new Simulation(seed, ['cancel', 'stall'], mib);
  simulation.runWithTicks(0.05);
  simulation.expectAllDelivered({ mayReject: true });
  expect(simulation.partialBytesPeak).toBeLessThanOrEqual(reservedBytesMax + mib);
  simulation.expectNothingLeaked();
});
