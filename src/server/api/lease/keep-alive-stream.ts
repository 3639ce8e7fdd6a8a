/**
 * Serves a keep-alive stream: the client sends lease ids, and gets the TTL of each back once the leader has renewed it.
 * An unknown or expired lease gets TTL 0, and the stream stays open. Only the leader decides that (L2, L3).
 *
 * A request passes four stages, which are the sections of `KeepAliveStream`:
 *
 * 1. It gets a permit from `KeepAliveAdmission`.
 * 2. Each of its leases becomes a `Renewal`, and is authorized.
 * 3. The renewal goes to the node, at once or after `RenewalDelay`.
 * 4. The results of one turn are sent together.
 *
 * A renewal that waits at some stage delays no other lease, but the responses for one lease keep their order.
 * docs/internals/lessor.md lists the places where it can wait.
 *
 * This is the member's most frequent request, so it allocates as little as it can: objects serve as callbacks, and a
 * `Renewal` is itself the node's input.
 * Invariants: L2 (ended leases stay ended), L3 (only confirmed leaders expire leases).
 */
import { keepAlivesPerStreamMax, leasesPerKeepAliveMax } from '../../../base/limits.ts';
import type { ClientLeaseResponse, UnavailableReason } from '../../../core/node/requests/response.ts';
import type { Denial } from '../../../core/store/commands/caller.ts';
import { type Incoming, type Method, type Outgoing, onCallEnd, type Sink } from '../../../transport/rpc/service.ts';
import type { RpcError } from '../../../transport/rpc/status.ts';
import type { SharedPermit } from '../admission/shared-permit.ts';
import type { CallContext } from '../call-context.ts';
import { cutOffError } from '../interceptors/leader.ts';
import type { Api } from '../method.ts';
import { rpcError, toAuthError, unavailableError } from '../wire/errors.ts';
import { LeaseIdList, type LeaseIdSink } from '../wire/keep-alive-codec.ts';
import { type LeaseCaller, toLeaseCaller } from './callers.ts';
import { type AdmittedStream, KeepAliveAdmission } from './keep-alive-admission.ts';
import { PendingRenewals, Renewal } from './renewal.ts';
import { isPeriodic, type PreviousRenewal, RenewalDelay } from './renewal-delay.ts';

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
  const shared = { format, pendingMax, delay, ids: new LeaseIdList(leasesPerKeepAliveMax), ...api };
  return { kind: 'bidi', call: (incoming, outgoing, ctx) => new KeepAliveStream(shared, incoming, outgoing, ctx) };
}

/** State shared by all streams of a method. */
interface SharedState extends Api {
  readonly format: KeepAliveFormat;
  readonly pendingMax: number;
  readonly delay: RenewalDelay;
  /** The ids of the request that is being started. Requests start one at a time, so one list serves all streams. */
  readonly ids: LeaseIdList;
}

/** Schedules a microtask at less cost than `queueMicrotask`. */
const resolved = Promise.resolve();

class KeepAliveStream implements Sink, AdmittedStream {
  /** The timeout of each renewal. */
  readonly timeoutMs: number;
  readonly #shared: SharedState;
  readonly #incoming: Incoming;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  readonly #caller: LeaseCaller;
  /** Tells when the connection last received data. It is copied from `#caller`, because every request reads it. */
  readonly #liveness: LeaseCaller['liveness'];
  readonly #admission: KeepAliveAdmission;
  readonly #pending = new PendingRenewals();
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
    this.#admission = new KeepAliveAdmission(shared.admission.renewals, shared.admission.getClient(ctx), this);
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

  messageIn(bytes: Uint8Array, from: number, to: number): void {
    if (this.#isClosed) return;
    this.#admission.submit(bytes, from, to, this.#shared.format.countLeases(bytes, from, to));
    this.#adjustReading();
  }

  onDequeued(): void {
    this.#adjustReading();
    this.#endIfDone();
  }

  fail(error: RpcError): void {
    this.#outgoing.fail(error);
  }

  // ── 2. reading and authorizing ──

  startRenewals(bytes: Uint8Array, from: number, to: number, permit: SharedPermit): void {
    const { headers, member, format, ids } = this.#shared;
    const header = headers.field();
    const isAuthEnabled = member.state.authorizer.enabled;
    const receivedMs = this.#liveness?.lastReceivedMs ?? member.clock.nowMs();
    ids.clear();
    format.read(bytes, from, to, ids);
    for (let at = 0; at < ids.count; at++) {
      const renewal = new Renewal(ids.hiAt(at), ids.loAt(at), header, this, permit.use());
      renewal.receivedMs = receivedMs;
      this.#pending.add(renewal);
      if (isAuthEnabled) this.#authorize(renewal);
      else this.#submit(renewal);
    }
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
    // The delay lets idle streams share a quorum round. One with several pending renewals is busy, and needs none. A
    // renewal may have used up its spare time while it waited for a permit, so it is judged by the current time.
    if (this.#pending.count === 1 && isPeriodic(this.#previous, renewal.id, member.clock.nowMs())) {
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
      this.#pending.markAnswered(renewal);
      if (reply.type === 'alive') {
        renewal.grantedMs = reply.grantedMs;
        renewal.wireTtl = this.#shared.format.toWireTtl(reply.grantedMs);
        this.#previous = renewal;
      }
    }
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    void resolved.then(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushScheduled = false;
    if (this.#isClosed) return;
    const renewals = this.#pending.takeReady();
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

  // ── flow control and the end of the stream ──

  /** Pauses reading while the client is slow, a request awaits admission, or too many renewals are pending. */
  #adjustReading(): void {
    if (this.#isClosed) return;
    const pause = this.#isSendBufferFull || this.#admission.hasQueued || this.#pending.count >= this.#shared.pendingMax;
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
    if (this.#isClosed || !this.#isHalfClosed || this.#pending.count > 0 || this.#admission.hasQueued) return;
    this.#outgoing.end();
  }

  /** Renewals under way, even a delayed one, continue. They finish their permits as usual, and send no response. */
  #close(): void {
    this.#isClosed = true;
    this.#admission.close();
    this.#pending.clear();
  }
}
