/**
 * Serves a keep-alive stream: the client sends lease ids, and gets the TTL of each back once the leader has renewed it.
 * An unknown or expired lease gets TTL 0, and the stream stays open. Only the leader decides that (L2, L3).
 *
 * A request passes four stages, which are the sections of `KeepAliveStream`:
 *
 * 1. It gets a permit, so that one client cannot take the member from the others.
 * 2. Each of its leases becomes a `Renewal`, and is authorized.
 * 3. The renewal goes to the node, at once or after `RenewalDelay`.
 * 4. The results of one turn are sent together.
 *
 * A renewal that waits at some stage delays no other lease, but the responses for one lease keep their order.
 * docs/internals/lessor.md lists the places where it can wait.
 *
 * This is the member's most frequent request, so it allocates as little as it can: the stream is itself the callback
 * of the transport, the fair queue and the decoder, and a `Renewal` is itself the node's input.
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
import { cutOffError } from '../interceptors/leader.ts';
import type { Api } from '../method.ts';
import { rpcError, toAuthError, unavailableError } from '../wire/errors.ts';
import type { LeaseIdSink } from '../wire/keep-alive-codec.ts';
import { type LeaseCaller, toLeaseCaller } from './callers.ts';
import { isPeriodic, type PreviousRenewal, RenewalDelay } from './renewal-delay.ts';

/** A request to renew one lease, and its result. */
export class Renewal implements LeaseQueryInput {
  readonly type = 'leaseQuery';
  readonly kind = 'keepAlive';
  readonly id: LeaseId;
  readonly timeoutMs: number;
  /** The high and low 32 bits of the id. */
  readonly hi: number;
  readonly lo: number;
  /**
   * The lease may end between its renewal and the response. A header from that time would show it alive at a revision
   * at which it is gone, so the header is taken before the renewal.
   */
  readonly header: HeaderField;
  readonly permit: SharedPermit;
  readonly #stream: KeepAliveStream;
  isComplete = false;
  /** The TTL as it is sent (see `KeepAliveFormat.toWireTtl`); 0 if the lease does not exist. */
  wireTtl = 0;
  /** With `id`, these two make it the `PreviousRenewal` of the stream's next one. */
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
  /**
   * What `#read` passes to `onLeaseId`. Requests are read one at a time, so one object serves all streams, and stays in
   * the CPU's cache.
   */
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
  /** Tells when the connection last received data. It is copied from `#caller`, because every request reads it. */
  readonly #liveness: LeaseCaller['liveness'];
  readonly #client: Client;
  /**
   * The latest permit. It *covers* further requests until it is used up or one of its renewals has finished. Each
   * renewal takes it with `use`, and returns it with `finish`. The last to finish releases it, so the stream can simply
   * replace it by the next. Only a permit that no renewal has taken is released by the stream, in `start`.
   */
  #permit: SharedPermit | undefined;
  /** Requests waiting for admission, oldest first. Reading pauses meanwhile, so more than one is rare. */
  #queued: Uint8Array[] | undefined;
  /** Renewals whose response has not been sent, oldest first. */
  #pending = noRenewals;
  /** How many of the pending renewals have a result. */
  #completedCount = 0;
  /** Set once a renewal has failed, which ends the stream. */
  #unavailableReason: UnavailableReason | undefined;
  /** The last successful renewal, from which `isPeriodic` judges whether the next one may be delayed. */
  #previous: PreviousRenewal | undefined;
  /** The renewal that `RenewalDelay` holds for a few milliseconds, to batch it with those of other streams. */
  #delayed: Renewal | undefined;
  #isFlushScheduled = false;
  /** Whether the client has said that it sends no further request. */
  #isHalfClosed = false;
  #isClosed = false;
  #isSendBufferFull = false;
  #isPaused = false;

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

  // ── 1. getting a permit ──

  /** Implements `Sink`, as do `messageIn` and `end`: the transport calls them. */
  message(bytes: Uint8Array): void {
    this.messageIn(bytes, 0, bytes.length);
  }

  /** Receives the request in `bytes[from, to)`. A request that the last permit covers needs none of its own. */
  messageIn(bytes: Uint8Array, from: number, to: number): void {
    if (this.#isClosed) return;
    const count = this.#shared.format.countLeases(bytes, from, to);
    this.#client.recordRequest(to - from, count * renewalCostUs);
    if (this.#queued === undefined && this.#permit?.covers(count) === true) this.#read(bytes, from, to);
    else this.#requestPermit(bytes.subarray(from, to), count);
    this.#adjustReading();
  }

  /** The fair queue calls `start` or `timedOut`. A busy stream asks for enough to cover its next requests too. */
  #requestPermit(request: Uint8Array, leaseCount: number): void {
    this.#queued = [...(this.#queued ?? []), request];
    const costUs = Math.max(leaseCount, this.#permit?.nextSize ?? 1) * renewalCostUs;
    this.#shared.admission.renewals.submit(this.#client.renewals, costUs, this);
  }

  /** Implements `Task`: the fair queue grants the permit for the oldest queued request, which is now read. */
  start(permit: Permit): void {
    const request = this.#queued?.shift();
    if (this.#queued?.length === 0) this.#queued = undefined;
    this.#permit = new SharedPermit(permit);
    try {
      if (request !== undefined) this.#read(request, 0, request.length);
    } catch (error) {
      // The request is invalid. In `messageIn`, the transport would catch this, but the fair queue does not.
      if (!(error instanceof RpcError)) throw error;
      this.#outgoing.fail(error);
    }
    this.#permit.releaseIfUnused();
    this.#adjustReading();
    this.#endIfDone();
  }

  /** Implements `Task`: a queued request has waited too long for its permit. */
  timedOut(): void {
    this.#outgoing.fail(unavailableError('timedOut'));
  }

  // ── 2. reading and authorizing ──

  /** Has the format call `onLeaseId` for each lease of the request. */
  #read(bytes: Uint8Array, from: number, to: number): void {
    const { headers, member, format, request } = this.#shared;
    request.header = headers.field();
    request.isAuthEnabled = member.state.authorizer.enabled;
    request.receivedMs = this.#liveness?.lastReceivedMs ?? member.clock.nowMs();
    format.read(bytes, from, to, this);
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

  /** A user may renew a lease only if it may write all attached keys. The check yields only for thousands of keys. */
  #authorize(renewal: Renewal): void {
    const check = this.#shared.member.state.authorizer.checkLease(this.#ctx.caller, renewal.id, 'write');
    const onChecked = (denial: Denial | undefined): void => {
      if (this.#isClosed || denial !== undefined) renewal.permit.finish('failed');
      if (this.#isClosed) return;
      if (denial === undefined) this.#submit(renewal);
      else {
        // Lease/Explain reports this as the reason if the lease now expires.
        this.#caller.isRefused = true;
        this.#outgoing.fail(rpcError(toAuthError(denial)));
      }
    };
    const first = check.next();
    if (first.done === true) onChecked(first.value);
    else void this.#shared.member.scheduler.runSteps('request', check, this.#ctx.peer).then(onChecked);
  }

  // ── 3. passing it to the node ──

  #submit(renewal: Renewal): void {
    const { member, delay } = this.#shared;
    member.leaseCallers.recordRenewal(renewal.hi, renewal.lo, this.#caller, renewal.receivedMs);
    // This renewal must not overtake an earlier one that is being delayed.
    this.#submitDelayed();
    // Only a renewal that has time to spare is delayed. It may have used that up while it waited for a permit, so this
    // judges by the current time, and not by that of its arrival.
    const isOnlyPending = this.#pending.length === 1;
    if (isOnlyPending && isPeriodic(this.#previous, renewal.id, member.clock.nowMs())) {
      this.#delayed = renewal;
      // If this renewal is submitted sooner, the callback finds none, or a later one, whose delay it merely shortens.
      delay.add(() => this.#submitDelayed());
    } else member.renew(renewal);
  }

  #submitDelayed(): void {
    if (this.#delayed !== undefined) this.#shared.member.renew(this.#delayed);
    this.#delayed = undefined;
  }

  // ── 4. responding ──

  /** Receives a result during a turn of the node. More may follow in that turn, so it is sent only afterwards. */
  onResponse(renewal: Renewal, reply: ClientLeaseResponse): void {
    renewal.permit.finish(reply.type === 'unavailable' ? 'failed' : 'succeeded');
    if (this.#isClosed) return;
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
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    void resolved.then(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushScheduled = false;
    if (this.#isClosed) return;
    const renewals = this.#takeCompleted();
    const isWritable = renewals.length === 0 || this.#send(renewals);
    if (this.#unavailableReason !== undefined) {
      // The protocol has no error for one lease, and TTL 0 would tell the client that its lease is gone.
      const isCutOff = this.#unavailableReason === 'timedOut' && this.#shared.member.isCutOff;
      this.#outgoing.fail(isCutOff ? cutOffError(this.#ctx) : unavailableError(this.#unavailableReason));
      return;
    }
    if (!isWritable && !this.#isSendBufferFull) {
      this.#isSendBufferFull = true;
      this.#outgoing.whenWritable().then(() => {
        this.#isSendBufferFull = false;
        this.#adjustReading();
      });
    }
    this.#adjustReading();
    this.#endIfDone();
  }

  /** Returns false if the send buffer is now full. */
  #send(renewals: readonly Renewal[]): boolean {
    let renewedCount = 0;
    for (const { wireTtl } of renewals) if (wireTtl > 0) renewedCount++;
    this.#shared.metrics.leaseRenewed(renewedCount);
    return this.#shared.format.send(renewals, this.#outgoing);
  }

  /** Removes and returns the renewals whose responses can be sent. Results usually come in order. */
  #takeCompleted(): readonly Renewal[] {
    const pending = this.#pending;
    let leadingCount = 0;
    while (leadingCount < pending.length && (pending[leadingCount] as Renewal).isComplete) leadingCount++;
    const hasCompleteBehindIncomplete = leadingCount < this.#completedCount;
    if (hasCompleteBehindIncomplete) return this.#takeCompletedOutOfOrder();
    this.#completedCount = 0;
    const areAllComplete = leadingCount === pending.length;
    this.#pending = areAllComplete ? noRenewals : pending.slice(leadingCount);
    return areAllComplete ? pending : pending.slice(0, leadingCount);
  }

  /** Other leases may overtake a renewal that has no result yet, but later renewals of the same lease may not. */
  #takeCompletedOutOfOrder(): readonly Renewal[] {
    const ready: Renewal[] = [];
    const kept: Renewal[] = [];
    const waitingIds = new Set<LeaseId>();
    for (const renewal of this.#pending) {
      if (!renewal.isComplete) waitingIds.add(renewal.id);
      (waitingIds.has(renewal.id) ? kept : ready).push(renewal);
    }
    this.#pending = kept;
    this.#completedCount -= ready.length;
    return ready;
  }

  // ── flow control and the end of the stream ──

  /** Pauses reading while the client is slow, a request awaits admission, or too many renewals are pending. */
  #adjustReading(): void {
    if (this.#isClosed) return;
    const pause =
      this.#isSendBufferFull || this.#queued !== undefined || this.#pending.length >= this.#shared.pendingMax;
    if (pause === this.#isPaused) return;
    this.#isPaused = pause;
    if (pause) this.#incoming.pause();
    else this.#incoming.resume();
  }

  /** The client has half-closed the stream. */
  end(): void {
    this.#isHalfClosed = true;
    this.#endIfDone();
  }

  /** After the client's half-close, ends the stream with OK once all responses are sent. */
  #endIfDone(): void {
    if (this.#isClosed || !this.#isHalfClosed || this.#pending.length > 0 || this.#queued !== undefined) return;
    this.#outgoing.end();
  }

  /** Renewals under way, even a delayed one, continue. They finish their permits as usual, and send no response. */
  #close(): void {
    this.#isClosed = true;
    this.#queued = undefined;
    this.#pending = noRenewals;
  }
}
