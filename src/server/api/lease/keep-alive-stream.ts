/**
 * Serves a keep-alive stream in either `KeepAliveFormat`. A renewal passes admission, authorization and, if it is
 * periodic, `RenewalDelay`, and then goes to the node. docs/internals/architecture.md lists every place where it can
 * wait. Such a wait does not delay other leases. Responses for one lease keep their order, and the responses of one
 * turn are sent together. An unknown or expired lease gets TTL 0, and the stream stays open.
 * Invariants: L2 (ended leases stay ended), L3 (only confirmed leaders expire leases).
 */
import { int64From } from '../../../base/binary/int64.ts';
import { keepAlivesPerStreamMax } from '../../../base/limits.ts';
import type { LeaseQueryInput } from '../../../core/node/input.ts';
import type { ClientLeaseResponse, UnavailableReason } from '../../../core/node/requests/response.ts';
import type { Denial } from '../../../core/store/commands/caller.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import { type Incoming, type Method, type Outgoing, onCallEnd, type Sink } from '../../../transport/rpc/service.ts';
import { RpcError } from '../../../transport/rpc/status.ts';
import type { Client } from '../admission/client.ts';
import { renewalCostUs } from '../admission/costs.ts';
import type { Permit, Task } from '../admission/fair-queue.ts';
import { SharedPermit } from '../admission/shared-permit.ts';
import type { CallContext } from '../call-context.ts';
import type { HeaderField } from '../header.ts';
import { cutOffError } from '../interceptors/guards.ts';
import type { Api } from '../method.ts';
import { rpcError, toAuthError, unavailableError } from '../wire/errors.ts';
import type { LeaseIdSink } from '../wire/keep-alive-codec.ts';
import { type LeaseCaller, toLeaseCaller } from './callers.ts';
import { isPeriodic, type PreviousRenewal, RenewalDelay } from './renewal-delay.ts';

/** A request to renew one lease, and its result. It is also the node's input, which saves CPU time on busy streams. */
export class Renewal implements LeaseQueryInput {
  readonly type = 'leaseQuery';
  readonly kind = 'keepAlive';
  readonly id: LeaseId;
  readonly timeoutMs: number;
  /** The high and low 32 bits of the id. */
  readonly hi: number;
  readonly lo: number;
  /** Captured before the renewal, so a successful response never has a revision after the lease's revocation. */
  readonly header: HeaderField;
  readonly permit: SharedPermit;
  readonly #stream: KeepAliveStream;
  isComplete = false;
  /** The TTL as it is sent (see `KeepAliveFormat.toWireTtl`); 0 if the lease does not exist. */
  wireTtl = 0;
  grantedMs = 0;
  receivedMs = 0;

  constructor(hi: number, lo: number, header: HeaderField, stream: KeepAliveStream, permit: SharedPermit) {
    this.id = int64From(hi, lo);
    this.hi = hi;
    this.lo = lo;
    this.header = header;
    this.permit = permit;
    this.timeoutMs = stream.timeoutMs;
    this.#stream = stream;
  }

  reply(response: ClientLeaseResponse): void {
    this.#stream.onResponse(this, response);
  }
}

/** Reads and writes the messages of a stream. */
export interface KeepAliveFormat {
  /** Returns an upper bound on the number of leases in a valid request, and at least 1. */
  countLeases(bytes: Uint8Array, from: number, to: number): number;
  /** Passes each lease id of the request in `bytes[from, to)` to `sink`. Throws `RpcError`, which ends the stream. */
  read(bytes: Uint8Array, from: number, to: number, sink: LeaseIdSink): void;
  /** Converts a TTL into the unit of the response: whole seconds for etcd, milliseconds for leasehold's batches. */
  toWireTtl(ttlMs: number): number;
  /** Sends responses for at least one renewal, in the same order. Returns false if the send buffer is now full. */
  send(renewals: readonly Renewal[], outgoing: Outgoing): boolean;
}

/** Creates a keep-alive method. A stream stops reading while it has `pendingMax` renewals pending. */
export function keepAliveMethod(api: Api, format: KeepAliveFormat, pendingMax = keepAlivesPerStreamMax): Method {
  const delay = new RenewalDelay(api.member.clock);
  const request = { header: undefined, isAuthEnabled: false, receivedMs: 0 };
  const shared = { format, pendingMax, delay, request, ...api };
  return { kind: 'bidi', call: (incoming, outgoing, ctx) => new KeepAliveStream(shared, incoming, outgoing, ctx) };
}

/** State shared by all streams of a method. */
interface SharedState extends Api {
  readonly format: KeepAliveFormat;
  readonly pendingMax: number;
  readonly delay: RenewalDelay;
  /** Scratch state of the request being read. With a thousand streams, per-stream fields would miss the CPU cache. */
  readonly request: { header: HeaderField | undefined; isAuthEnabled: boolean; receivedMs: number };
}

/** A shared empty array, which must not be modified. */
const noRenewals: Renewal[] = [];
/** Schedules a microtask at less cost than `queueMicrotask`. */
const resolved = Promise.resolve();

class KeepAliveStream implements Sink, LeaseIdSink, Task {
  /** The timeout of each renewal. */
  readonly timeoutMs: number;
  readonly #shared: SharedState;
  readonly #incoming: Incoming;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  readonly #caller: LeaseCaller;
  /** Copied from `#caller`, because every request reads it. */
  readonly #liveness: LeaseCaller['liveness'];
  readonly #client: Client;
  #permit: SharedPermit | undefined;
  /** Requests waiting for admission, oldest first. Reading pauses meanwhile, so more than one is rare. */
  #queued: Uint8Array[] | undefined;
  /** Renewals whose response has not been sent, oldest first. */
  #pending = noRenewals;
  /** How many of the pending renewals have a result. */
  #completedCount = 0;
  #unavailableReason: UnavailableReason | undefined;
  #previous: PreviousRenewal | undefined;
  /** The renewal that `RenewalDelay` holds for a few milliseconds, to batch it with those of other streams. */
  #delayed: Renewal | undefined;
  #flushScheduled = false;
  #halfClosed = false;
  #closed = false;
  /** The send buffer is full. */
  #blocked = false;
  #paused = false;

  constructor(shared: SharedState, incoming: Incoming, outgoing: Outgoing, ctx: CallContext) {
    this.timeoutMs = shared.member.requestTimeoutMs(ctx);
    this.#shared = shared;
    this.#caller = toLeaseCaller(ctx, 'renewal');
    this.#client = shared.admission.getClient(ctx);
    this.#liveness = this.#caller.liveness;
    this.#incoming = incoming;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    onCallEnd(ctx, () => this.#close());
    incoming.listen(this);
  }

  message(bytes: Uint8Array): void {
    this.messageIn(bytes, 0, bytes.length);
  }

  messageIn(bytes: Uint8Array, from: number, to: number): void {
    if (this.#closed) return;
    const count = this.#shared.format.countLeases(bytes, from, to);
    this.#client.recordRequest(to - from, count * renewalCostUs);
    if (this.#queued === undefined && this.#permit?.covers(count) === true) this.#read(bytes, from, to);
    else {
      this.#queued = [...(this.#queued ?? []), bytes.subarray(from, to)];
      const costUs = Math.max(count, this.#permit?.nextSize ?? 1) * renewalCostUs;
      this.#shared.admission.renewals.submit(this.#client.renewals, costUs, this);
    }
    this.#adjustReading();
  }

  /** Called when the oldest queued request is admitted. */
  start(permit: Permit): void {
    const request = this.#queued?.shift();
    if (this.#queued?.length === 0) this.#queued = undefined;
    this.#permit = new SharedPermit(permit);
    try {
      if (request !== undefined) this.#read(request, 0, request.length);
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      this.#outgoing.fail(error);
    }
    this.#permit.releaseIfUnused();
    this.#adjustReading();
    this.#endIfDone();
  }

  /** Called when a queued request has waited too long for admission. */
  timedOut(): void {
    this.#outgoing.fail(unavailableError('timedOut'));
  }

  #read(bytes: Uint8Array, from: number, to: number): void {
    const { headers, member, format, request } = this.#shared;
    request.header = headers.field();
    request.isAuthEnabled = member.state.authorizer.enabled;
    request.receivedMs = this.#liveness?.lastReceivedMs ?? member.clock.nowMs();
    format.read(bytes, from, to, this);
  }

  end(): void {
    this.#halfClosed = true;
    this.#endIfDone();
  }

  onLeaseId(hi: number, lo: number): void {
    const { request } = this.#shared;
    const renewal = new Renewal(hi, lo, request.header as HeaderField, this, (this.#permit as SharedPermit).use());
    renewal.receivedMs = request.receivedMs;
    // There is usually only one, and pushing onto an empty array would allocate 17 slots.
    if (this.#pending.length === 0) this.#pending = [renewal];
    else this.#pending.push(renewal);
    if (request.isAuthEnabled) this.#authorize(renewal);
    else this.#submit(renewal);
  }

  #submit(renewal: Renewal): void {
    this.#shared.member.leaseCallers.recordRenewal(renewal.hi, renewal.lo, this.#caller, renewal.receivedMs);
    // The renewals of a stream reach the node in order.
    this.#submitDelayed();
    // Use the current time, because the renewal may have become urgent while it waited for admission.
    if (this.#pending.length === 1 && isPeriodic(this.#previous, renewal.id, this.#shared.member.clock.nowMs())) {
      this.#delayed = renewal;
      this.#shared.delay.add(() => this.#submitDelayed());
    } else this.#shared.member.renew(renewal);
  }

  #submitDelayed(): void {
    if (this.#delayed !== undefined) this.#shared.member.renew(this.#delayed);
    this.#delayed = undefined;
  }

  /** A user may renew a lease only if it may write all attached keys. The check yields only for thousands of keys. */
  #authorize(renewal: Renewal): void {
    const check = this.#shared.member.state.authorizer.checkLease(this.#ctx.caller, renewal.id, 'write');
    const onChecked = (denial: Denial | undefined): void => {
      if (this.#closed || denial !== undefined) renewal.permit.finish('failed');
      if (this.#closed) return;
      if (denial === undefined) this.#submit(renewal);
      else {
        this.#caller.isRefused = true;
        this.#outgoing.fail(rpcError(toAuthError(denial)));
      }
    };
    const first = check.next();
    if (first.done === true) onChecked(first.value);
    else void this.#shared.member.scheduler.runSteps('request', check, this.#ctx.peer).then(onChecked);
  }

  /** Receives a result during a turn of the node. The responses are sent together after the turn. */
  onResponse(renewal: Renewal, reply: ClientLeaseResponse): void {
    renewal.permit.finish(reply.type === 'unavailable' ? 'failed' : 'succeeded');
    if (this.#closed) return;
    if (reply.type === 'unavailable') this.#unavailableReason ??= reply.reason;
    else {
      renewal.isComplete = true;
      if (reply.type === 'alive') {
        renewal.grantedMs = reply.grantedMs;
        renewal.wireTtl = this.#shared.format.toWireTtl(reply.grantedMs);
        this.#previous = renewal;
      }
      this.#completedCount++;
    }
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    void resolved.then(() => this.#flush());
  }

  #flush(): void {
    this.#flushScheduled = false;
    if (this.#closed) return;
    const renewals = this.#takeCompleted();
    let isWritable = true;
    if (renewals.length > 0) {
      let renewedCount = 0;
      for (const { wireTtl } of renewals) if (wireTtl > 0) renewedCount++;
      this.#shared.metrics.leaseRenewed(renewedCount);
      isWritable = this.#shared.format.send(renewals, this.#outgoing);
    }
    if (this.#unavailableReason !== undefined) {
      const isCutOff = this.#unavailableReason === 'timedOut' && this.#shared.member.isCutOff;
      this.#outgoing.fail(isCutOff ? cutOffError(this.#ctx) : unavailableError(this.#unavailableReason));
      return;
    }
    if (!isWritable && !this.#blocked) {
      this.#blocked = true;
      this.#outgoing.whenWritable().then(() => {
        this.#blocked = false;
        this.#adjustReading();
      });
    }
    this.#adjustReading();
    this.#endIfDone();
  }

  /** Removes and returns the renewals whose responses can be sent, usually a prefix of `#pending`. */
  #takeCompleted(): readonly Renewal[] {
    const pending = this.#pending;
    let front = 0;
    while (front < pending.length && (pending[front] as Renewal).isComplete) front++;
    this.#completedCount -= front;
    if (this.#completedCount === 0) {
      this.#pending = front === pending.length ? noRenewals : pending.slice(front);
      return front === pending.length ? pending : pending.slice(0, front);
    }
    // Other leases may overtake a waiting renewal, but later renewals of the same lease may not.
    const ready = pending.slice(0, front);
    const waiting = new Set<bigint>();
    this.#pending = [];
    for (let index = front; index < pending.length; index++) {
      const renewal = pending[index] as Renewal;
      if (!renewal.isComplete) waiting.add(renewal.id);
      if (waiting.has(renewal.id)) this.#pending.push(renewal);
      else {
        ready.push(renewal);
        this.#completedCount--;
      }
    }
    return ready;
  }

  /** Pauses reading while the client is slow, a request awaits admission, or too many renewals are pending. */
  #adjustReading(): void {
    if (this.#closed) return;
    const pause = this.#blocked || this.#queued !== undefined || this.#pending.length >= this.#shared.pendingMax;
    if (pause === this.#paused) return;
    this.#paused = pause;
    if (pause) this.#incoming.pause();
    else this.#incoming.resume();
  }

  /** After the client's half-close, ends the stream with OK once all responses are sent. */
  #endIfDone(): void {
    if (this.#closed || !this.#halfClosed || this.#pending.length > 0 || this.#queued !== undefined) return;
    this.#outgoing.end();
  }

  #close(): void {
    this.#closed = true;
    this.#queued = undefined;
    this.#pending = noRenewals;
  }
}
