/**
 * A stream of keep-alives, in etcd's messages (`keep-alive.ts`) or ours (`keep-alive-batches.ts`). Requests join batches that all
 * streams share (`renewal-turns.ts`). A lease that must wait (a forward, a clear, an expiry under way) delays no other. Answers for one
 * lease keep their order; those of one turn leave together. A dead lease gets TTL 0 and the stream stays open. The header is taken before
 * the renewal. L2, L3.
 */
import { int64From } from '../base/halves.ts';
import { keepAlivesPerStreamMax } from '../base/limits.ts';
import type { ClientLeaseReply, Unavailable } from '../node/answer.ts';
import { ClientLeaseQuery, type QuerySource } from '../node/lease-query.ts';
import type { Denial } from '../state/auth/caller.ts';
import { onceOver } from '../wire/call-end.ts';
import { RpcError, rpcError, unavailableError } from '../wire/errors.ts';
import type { IdTaker } from '../wire/keep-alive-codec.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext, Incoming, Method, Outgoing, Sink } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import type { Client } from './admission/client.ts';
import { renewalCostUs } from './admission/costs.ts';
import type { Task, Ticket } from './admission/fair-queue.ts';
import { RenewalPermit } from './admission/renewal-permit.ts';
import { authErrorOf } from './callers.ts';
import type { HeaderField, Headers } from './header.ts';
import { cutOffError } from './leader-guard.ts';
import { type LeaseCaller, leaseCallerOf } from './lease-callers.ts';
import type { LeaseObserver } from './lease-wire.ts';
import type { Member } from './member.ts';
import { type Flushed, RenewalTurns } from './renewal-turns.ts';

/** One lease to renew, and its answer. */
export class Renewal extends ClientLeaseQuery {
  /** The id as int32 halves. */
  readonly hi: number;
  readonly lo: number;
  /** Header from when the lease was asked for. */
  readonly header: HeaderField;
  readonly permit: RenewalPermit;
  answered = false;
  /** TTL in the answer's unit; 0 if there is no such lease. */
  ttl = 0;

  constructor(hi: number, lo: number, header: HeaderField, asker: QuerySource, permit: RenewalPermit) {
    super('keepAlive', int64From(hi, lo), asker);
    this.hi = hi;
    this.lo = lo;
    this.header = header;
    this.permit = permit;
  }
}

/** Reads and writes the messages of a stream. */
export interface KeepAliveMessages {
  /** At least the number of leases that a valid request names, and at least 1. */
  countIn(bytes: Uint8Array, from: number, to: number): number;
  /** Gives `taker` each lease that the request in `bytes[from, to)` names. Throws `RpcError`, which ends the stream. */
  read(bytes: Uint8Array, from: number, to: number, taker: IdTaker): void;
  /** Converts a TTL into the answer's unit. */
  ttlOf(ttlMs: number): number;
  /** Sends responses for at least one renewal, in the same order. Returns false as `Outgoing.write` does. */
  send(renewals: readonly Renewal[], outgoing: Outgoing): boolean;
}

/** `unansweredMax`: unanswered leases of one stream at which reading pauses. */
export function keepAliveStream(
  messages: KeepAliveMessages,
  member: Member,
  headers: Headers,
  observer: LeaseObserver,
  admission: Admission,
  unansweredMax = keepAlivesPerStreamMax,
): Method {
  const request = { header: undefined, judges: false, receivedMs: 0 };
  const shared = {
    messages,
    member,
    headers,
    observer,
    admission,
    unansweredMax,
    turns: new RenewalTurns(member),
    request,
  };
  return { kind: 'bidi', call: (incoming, outgoing, ctx) => new KeepAliveStream(shared, incoming, outgoing, ctx) };
}

/** By all streams of a method. */
interface Shared {
  readonly messages: KeepAliveMessages;
  readonly member: Member;
  readonly headers: Headers;
  readonly observer: LeaseObserver;
  readonly admission: Admission;
  readonly unansweredMax: number;
  readonly turns: RenewalTurns;
  /** Of the request that is being read. Among a thousand streams, whatever one keeps for itself is not in the processor's cache. */
  readonly request: { header: HeaderField | undefined; judges: boolean; receivedMs: number };
}

/** Never added to. */
const noRenewals: Renewal[] = [];

class KeepAliveStream implements QuerySource, Sink, IdTaker, Flushed, Task {
  readonly #shared: Shared;
  readonly #incoming: Incoming;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  readonly #caller: LeaseCaller;
  /** The caller's, which is read for each request. */
  readonly #line: LeaseCaller['line'];
  readonly #client: Client;
  #permit: RenewalPermit | undefined;
  /** Requests that wait for a permit each, oldest first. Reading pauses meanwhile, so there is rarely more than one. */
  #queued: Uint8Array[] | undefined;
  /** Renewals without a sent answer, oldest first. */
  #asked = noRenewals;
  /** Number of these that are answered. */
  #answered = 0;
  #unavailable: Unavailable | undefined;
  #flushing = false;
  #halfClosed = false;
  #over = false;
  #blocked = false;
  #paused = false;

  constructor(shared: Shared, incoming: Incoming, outgoing: Outgoing, ctx: CallContext) {
    this.#shared = shared;
    this.#caller = leaseCallerOf(ctx);
    this.#client = shared.admission.clientOf(ctx);
    this.#line = this.#caller.line;
    this.#incoming = incoming;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    onceOver(ctx, () => this.#close());
    incoming.listen(this);
  }

  message(bytes: Uint8Array): void {
    this.messageIn(bytes, 0, bytes.length);
  }

  messageIn(bytes: Uint8Array, from: number, to: number): void {
    if (this.#over) return;
    const count = this.#shared.messages.countIn(bytes, from, to);
    this.#client.record(1, to - from, count * renewalCostUs);
    if (this.#queued === undefined && this.#permit?.covers(count) === true) this.#read(bytes, from, to);
    else {
      this.#queued = [...(this.#queued ?? []), bytes.subarray(from, to)];
      const costUs = Math.max(count, this.#permit?.nextSize ?? 1) * renewalCostUs;
      this.#shared.admission.renewals.submit(this.#client.renewals, costUs, this);
    }
    this.#adjustReading();
  }

  /** The oldest queued request is admitted. */
  start(ticket: Ticket): void {
    const request = this.#queued?.shift();
    if (this.#queued?.length === 0) this.#queued = undefined;
    this.#permit = new RenewalPermit(ticket);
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

  timedOut(): void {
    this.#outgoing.fail(unavailableError('timedOut'));
  }

  #read(bytes: Uint8Array, from: number, to: number): void {
    const { headers, member, messages, request } = this.#shared;
    request.header = headers.field();
    request.judges = member.state.permits.enabled;
    request.receivedMs = this.#line?.heardMs ?? member.clock.nowMs();
    messages.read(bytes, from, to, this);
  }

  end(): void {
    this.#halfClosed = true;
    this.#endIfDone();
  }

  takeId(hi: number, lo: number): void {
    const { member, request } = this.#shared;
    member.leaseCallers.renews(hi, lo, this.#caller, request.receivedMs);
    const renewal = new Renewal(hi, lo, request.header as HeaderField, this, (this.#permit as RenewalPermit).use());
    // Mostly the only one, and an array that grows reserves room for 17.
    if (this.#asked.length === 0) this.#asked = [renewal];
    else this.#asked.push(renewal);
    if (request.judges) this.#judge(renewal);
    else this.#shared.turns.ask(renewal, this.#ctx);
  }

  /** Users may renew leases whose keys they may all write. Only a lease of thousands takes more than one step. */
  #judge(renewal: Renewal): void {
    const judging = this.#shared.member.state.permits.leaseDenial(this.#ctx.caller, renewal.id, 'write');
    const judged = (denial: Denial | undefined): void => {
      if (this.#over || denial !== undefined) renewal.permit.finish(false);
      if (this.#over) return;
      if (denial === undefined) this.#shared.turns.ask(renewal, this.#ctx);
      else this.#outgoing.fail(rpcError(authErrorOf(denial)));
    };
    const first = judging.next();
    if (first.done === true) judged(first.value);
    else void readTurns.work(judging, this.#ctx.peer).then(judged);
  }

  /** Called inside a turn. Answers of one turn are sent together after it. */
  answered(renewal: ClientLeaseQuery, answer: ClientLeaseReply): void {
    if (!(renewal instanceof Renewal)) return;
    renewal.permit.finish(answer.type !== 'unavailable');
    if (this.#over) return;
    if (answer.type === 'unavailable') this.#unavailable ??= answer.why;
    else {
      renewal.answered = true;
      if (answer.type === 'alive') renewal.ttl = this.#shared.messages.ttlOf(answer.grantedMs);
      this.#answered++;
    }
    if (this.#flushing) return;
    this.#flushing = true;
    this.#shared.turns.flushSoon(this);
  }

  flush(): void {
    this.#flushing = false;
    if (this.#over) return;
    const renewals = this.#takeAnswered();
    let taken = true;
    if (renewals.length > 0) {
      let alive = 0;
      for (const { ttl } of renewals) if (ttl > 0) alive++;
      this.#shared.observer.leaseRenewed(alive);
      taken = this.#shared.messages.send(renewals, this.#outgoing);
    }
    if (this.#unavailable !== undefined) {
      const isCutOff = this.#unavailable === 'timedOut' && this.#shared.member.isCutOff;
      this.#outgoing.fail(isCutOff ? cutOffError(this.#ctx) : unavailableError(this.#unavailable));
      return;
    }
    if (!taken && !this.#blocked) {
      this.#blocked = true;
      this.#outgoing.whenWritable().then(() => {
        this.#blocked = false;
        this.#adjustReading();
      });
    }
    this.#adjustReading();
    this.#endIfDone();
  }

  /** Takes the renewals whose answers may be sent: mostly all up to some place. */
  #takeAnswered(): readonly Renewal[] {
    const asked = this.#asked;
    let front = 0;
    while (front < asked.length && (asked[front] as Renewal).answered) front++;
    this.#answered -= front;
    if (this.#answered === 0) {
      this.#asked = front === asked.length ? noRenewals : asked.slice(front);
      return front === asked.length ? asked : asked.slice(0, front);
    }
    // Other leases pass one that waits, but its own later renewals do not.
    const told = asked.slice(0, front);
    const waiting = new Set<bigint>();
    this.#asked = [];
    for (let at = front; at < asked.length; at++) {
      const renewal = asked[at] as Renewal;
      if (!renewal.answered) waiting.add(renewal.id);
      if (waiting.has(renewal.id)) this.#asked.push(renewal);
      else {
        told.push(renewal);
        this.#answered--;
      }
    }
    return told;
  }

  /** Pauses reading while the caller does not take its answers, or is owed too many. */
  #adjustReading(): void {
    if (this.#over) return;
    const pause = this.#blocked || this.#queued !== undefined || this.#asked.length >= this.#shared.unansweredMax;
    if (pause === this.#paused) return;
    this.#paused = pause;
    if (pause) this.#incoming.pause();
    else this.#incoming.resume();
  }

  /** After the caller's half-close, ends the stream with OK once all requests are answered. */
  #endIfDone(): void {
    if (this.#over || !this.#halfClosed || this.#asked.length > 0 || this.#queued !== undefined) return;
    this.#outgoing.end();
  }

  #close(): void {
    this.#over = true;
    this.#queued = undefined;
    this.#asked = noRenewals;
  }
}
