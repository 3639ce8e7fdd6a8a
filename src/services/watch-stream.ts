/**
 * One watch stream: its watchers, and the order of its responses (etcd: v3rpc/watch.go). A watcher is a cursor, pulled only
 * while the caller takes what was sent, so a reader that stops costs a cursor per watcher and one bounded buffer (W12). The created
 * response comes before events, events of a revision go together (W4), and no header runs ahead of an undelivered event (W6): a watcher
 * that starts in the past is created with the revision before its start.
 */
import { receiveSlackBytes, watchersPerStreamMax, watchPullBytesMax } from '../base/limits.ts';
import { LinkedQueue } from '../base/linked-queue.ts';
import type { Steps } from '../base/steps.ts';
import { rangeOf, type Watcher, type WatchSpec } from '../watch/watcher.ts';
import { onceOver } from '../wire/call-end.ts';
import type { Sparse } from '../wire/codec.ts';
import { rpcError } from '../wire/errors.ts';
import { bigintOf, type Int, int64Of, numberOf } from '../wire/int64.ts';
import type { LongAnswer } from '../wire/long-answer.ts';
import { longResponses, sendInTurns } from '../wire/long-watch-answers.ts';
import { type WatchCreateRequest, type WatchResponse, wire } from '../wire/messages.ts';
import type { CallContext, Incoming, Outgoing } from '../wire/transport.ts';
import { type Refused, refusalText, watchSpecOf } from '../wire/watch-convert.ts';
import { WatchResponses, watchIdField } from '../wire/watch-encode.ts';
import type { Client } from './admission/client.ts';
import { requestCostUs, watcherWeight } from './admission/costs.ts';
import { Headers } from './header.ts';
import type { HostTimer } from './host-clock.ts';
import type { Member } from './member.ts';
import { type StreamWatcher, StreamWatchers, type WatchShared, watchDenial } from './stream-watcher.ts';
import type { Chores } from './watch-chores.ts';
import type { Sender } from './watch-turns.ts';

/** Watch id in responses about a refused creation, or about all watchers. */
const noWatchId = -1;

/** This much is sent at once, to see whether the caller takes it before more is pulled. */
const flushBytesMin = 16 * 1024;

/** To encode so many events counts as another pull, and a look through many as several. */
const [eventsPerPull, longPulls] = [16, 32];

function weightOf({ key, rangeEnd }: WatchSpec): number {
  return watcherWeight(key.length + rangeEnd.length);
}

export class WatchStream implements Sender {
  readonly #member: Member;
  /** It is one of `leasehold.v1.Watch`. */
  readonly #withCauses: boolean;
  readonly #shared: WatchShared;
  readonly #headers: Headers;
  readonly #incoming: Incoming;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  readonly #client: Client;
  readonly #watchers = new StreamWatchers();
  /** Watchers with events to pull, in the order of their turns. While there are any, this stream is blocked or waits for its own turn. */
  readonly #lagging = new LinkedQueue<StreamWatcher>();
  /** Pulled but not yet sent. */
  readonly #responses = new WatchResponses();
  readonly #progressTimer: HostTimer;
  #progressAsked = false;
  #notesProgress = false;
  #blocked = false;
  /** Responses that wait for the end of a long one; undefined without one. */
  #held: Uint8Array[] | undefined;
  #over = false;

  constructor(
    member: Member,
    shared: WatchShared,
    incoming: Incoming,
    outgoing: Outgoing,
    ctx: CallContext,
    progressIntervalMs: number,
    withCauses = false,
  ) {
    this.#member = member;
    this.#withCauses = withCauses;
    this.#shared = shared;
    this.#headers = new Headers(member);
    this.#incoming = incoming;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    this.#client = shared.admission.clientOf(ctx);
    this.#progressTimer = member.clock.every(progressIntervalMs, () => shared.chores.add(this.#notingProgress()));
    onceOver(ctx, () => this.#close());
    // A half-close changes nothing: events go on until the caller cancels, as in etcd.
    incoming.listen({ message: (bytes) => this.#receive(bytes), end: () => {} });
  }

  #receive(bytes: Uint8Array): void {
    if (this.#over || this.#endIfCredentialsAreStale()) return;
    this.#client.record(1, bytes.length, requestCostUs(bytes.length));
    const message = wire.WatchRequest.decode(bytes);
    if (message.requestUnion === 'createRequest' && message.createRequest !== null) this.#create(message.createRequest);
    else if (message.requestUnion === 'cancelRequest' && message.cancelRequest !== null) {
      this.#cancel(message.cancelRequest.watchId);
    } else if (message.requestUnion === 'progressRequest') {
      this.#progressAsked = true;
      if (this.#lagging.isEmpty && !this.#blocked) this.#answerProgress();
    }
  }

  /** Clients resume their watchers after Unavailable, with a new token. They never resume a canceled watcher. */
  #endIfCredentialsAreStale(): boolean {
    const { permits } = this.#member.state;
    if (!permits.enabled || permits.callerDenial(this.#ctx.caller) === undefined) return false;
    this.#outgoing.fail(rpcError('usersChanged'));
    return true;
  }

  #create(message: WatchCreateRequest): void {
    const { hub } = this.#member;
    const asked = bigintOf(message.watchId);
    const start = numberOf(message.startRevision);
    const spec = watchSpecOf(message);
    let entry: StreamWatcher | undefined;
    const made = this.#refusalOf(spec, asked, start) ?? this.#watch(spec, () => this.#wake(entry));
    const refusal = 'type' in made ? refusalText(made) : undefined;
    if (refusal !== undefined) {
      this.#refuse(refusal);
      return;
    }
    const id = asked === 0n ? this.#watchers.freeId() : asked;
    const watchId = int64Of(id);
    const greeted = start === 0 ? hub.revision : Math.min(hub.revision, start - 1);
    this.#send({ header: this.#headers.at(greeted), watchId, created: true });
    if ('type' in made) {
      this.#endCompacted(id, made.type === 'compacted' ? made.compacted : 0);
      return;
    }
    // A caller who takes nothing may have lost the stream with that response.
    if (this.#over) {
      this.#unwatch(made);
      return;
    }
    const { progressNotify, fragment } = message;
    entry = { id, idField: watchIdField(id), watcher: made, progressNotify, fragment, quiet: true };
    this.#watchers.live.set(id, entry);
    if (hub.synced(made)) return;
    this.#lagging.add(entry);
    this.#shared.turns.add(this);
  }

  #watch(spec: WatchSpec, wake: () => void): Watcher | Refused {
    if (!this.#client.acquire('watchers', weightOf(spec))) return { type: 'tooMany' };
    const made = this.#member.hub.watch(spec, wake);
    if ('type' in made) this.#client.release('watchers', weightOf(spec));
    return made;
  }

  #unwatch(watcher: Watcher): void {
    if (!watcher.cancelled) this.#client.release('watchers', weightOf(watcher.spec));
    this.#member.hub.cancel(watcher);
  }

  /** Reasons of this stream to refuse a watcher, in etcd's order, checked before the hub's. */
  #refusalOf(spec: WatchSpec, asked: bigint, start: number): Refused | undefined {
    if (rangeOf(spec) === undefined) return { type: 'emptyRange' };
    if (asked !== 0n && this.#watchers.isTaken(asked)) return { type: 'duplicateId' };
    if (start < 0) return { type: 'negativeStart' };
    const denial = watchDenial(this.#member, this.#ctx, spec, this.#shared);
    if (denial !== undefined) return { type: 'denied', reason: denial };
    return this.#watchers.count >= watchersPerStreamMax ? { type: 'tooMany' } : undefined;
  }

  #refuse(reason: string): void {
    const header = this.#headers.at(this.#member.hub.revision);
    this.#send({ header, watchId: noWatchId, created: true, canceled: true, cancelReason: reason });
  }

  /** Ignores an unknown id, as etcd does. */
  #cancel(watchId: Int): void {
    const id = bigintOf(watchId);
    const entry = this.#watchers.live.get(id);
    if (entry !== undefined) this.#forget(entry);
    else if (!this.#watchers.compacted.delete(id)) return;
    this.#send({ header: this.#headers.at(this.#member.hub.revision), watchId, canceled: true });
    // A progress response may have waited only for this watcher.
    this.#shared.turns.add(this);
  }

  #forget(entry: StreamWatcher): void {
    this.#unwatch(entry.watcher);
    this.#watchers.live.delete(entry.id);
    this.#lagging.remove(entry);
  }

  /** W9: the watcher gets nothing more, and its caller learns why. */
  #endCompacted(id: bigint, compactRevision: number): void {
    this.#watchers.compacted.add(id);
    this.#send({ header: this.#headers.at(0), watchId: int64Of(id), canceled: true, compactRevision });
  }

  /** Called inside a turn of the node, so it only notes the watcher. Sending follows. */
  #wake(entry: StreamWatcher | undefined): void {
    if (entry === undefined || this.#over) return;
    if (this.#lagging.isEmpty && !this.#blocked) this.#shared.turns.add(this);
    this.#lagging.add(entry);
  }

  /** Pulls and sends for each watcher in turn, until none lags, the caller is slow, or `pullsMax` is reached. */
  send(pullsMax: number): number {
    if (this.#endIfCredentialsAreStale()) return 0;
    let pulls = 0;
    // A watcher that still lags after its pull is added again, and so comes last in this loop.
    while (!this.#lagging.isEmpty && pulls < pullsMax && !this.#blocked && !this.#over) {
      pulls += this.#pull(this.#lagging.take() as StreamWatcher);
      if (this.#responses.bytes >= flushBytesMin) this.#flush();
    }
    this.#flush();
    if (this.#blocked || this.#over) return pulls;
    if (!this.#lagging.isEmpty) this.#shared.turns.add(this);
    else this.#answerProgress();
    return pulls;
  }

  /** Returns the pull's share of a turn: 1, or more for much work. */
  #pull(entry: StreamWatcher): number {
    const cancelReason = watchDenial(this.#member, this.#ctx, entry.watcher.spec, this.#shared);
    if (cancelReason !== undefined) {
      this.#forget(entry);
      const header = this.#headers.at(this.#member.hub.revision);
      this.#send({ header, watchId: int64Of(entry.id), canceled: true, cancelReason });
      return 1;
    }
    const { hub } = this.#member;
    const pulled = hub.pull(entry.watcher, watchPullBytesMax);
    if (pulled.type === 'compacted') {
      this.#forget(entry);
      this.#endCompacted(entry.id, pulled.compacted);
      return 1;
    }
    if (!hub.synced(entry.watcher)) this.#lagging.add(entry);
    if (pulled.type === 'events' && pulled.events.length === 0) return hub.synced(entry.watcher) ? 1 : longPulls;
    const header = this.#headers.field(pulled.revision).bytes;
    const frame = { header, watchId: entry.idField, withCauses: this.#withCauses };
    const bytesMax = entry.fragment ? this.#member.options.maxRequestBytes + receiveSlackBytes : undefined;
    if (pulled.type === 'long') {
      this.#sendLong(entry, longResponses(frame, pulled.reading, bytesMax));
      return longPulls;
    }
    entry.quiet = false;
    const { events } = this.#shared;
    const before = events.encoded;
    const run = events.run(pulled.events);
    if (bytesMax === undefined) this.#responses.add(frame, run);
    else this.#responses.addFragmented(frame, run, bytesMax);
    return 1 + Math.floor((events.encoded - before) / eventsPerPull);
  }

  /** Sends a long revision in turns with others. The stream does nothing else meanwhile, as if its caller were slow. */
  #sendLong(entry: StreamWatcher, making: Steps<readonly LongAnswer[]>): void {
    this.#flush();
    const held: Uint8Array[] = [];
    this.#held = held;
    this.#blocked = true;
    this.#incoming.pause();
    sendInTurns(making, this.#outgoing, this.#ctx.peer, () => this.#over).then((sent) => {
      if (sent > 0) entry.quiet = false;
      this.#held = undefined;
      for (const response of held) this.#outgoing.write(response);
      this.#unblock();
    });
  }

  /** Sends pulled events first, then this response. */
  #send(response: Sparse<WatchResponse>): void {
    const bytes = wire.WatchResponse.encode(response);
    if (this.#held !== undefined) this.#held.push(bytes);
    else {
      this.#flush();
      this.#wrote(this.#outgoing.write(bytes));
    }
  }

  #flush(): void {
    const messages = this.#responses.take();
    if (messages !== undefined) this.#wrote(messages.send(this.#outgoing));
  }

  #wrote(more: boolean): void {
    if (more || this.#blocked) return;
    // The caller is slow. Until it has caught up, no events are pulled and no requests are read.
    this.#blocked = true;
    this.#incoming.pause();
    this.#outgoing.whenWritable().then(() => {
      if (this.#held === undefined) this.#unblock();
    });
  }

  #unblock(): void {
    this.#blocked = false;
    if (this.#over) return;
    this.#incoming.resume();
    this.#shared.turns.add(this);
  }

  /** Answers a progress request, once no watcher lags. */
  #answerProgress(): void {
    if (!this.#progressAsked) return;
    this.#progressAsked = this.#member.hub.waking;
    if (this.#progressAsked) this.#shared.turns.add(this);
    else this.#send({ header: this.#headers.at(this.#member.hub.revision), watchId: noWatchId });
  }

  /** Sends regular progress to watchers that asked for it, have seen everything, and got nothing since the last time. */
  *#notingProgress(): Chores {
    if (this.#notesProgress || this.#blocked) return;
    this.#notesProgress = true;
    const { hub } = this.#member;
    for (const entry of this.#watchers.live.values()) {
      if (this.#over) break;
      if (!entry.progressNotify || !hub.synced(entry.watcher)) continue;
      if (entry.quiet) this.#send({ header: this.#headers.at(hub.revision), watchId: int64Of(entry.id) });
      entry.quiet = true;
      yield;
    }
    this.#notesProgress = false;
  }

  #close(): void {
    this.#over = true;
    this.#progressTimer.cancel();
    this.#shared.turns.remove(this);
    this.#shared.chores.add(this.#forgettingAll());
  }

  *#forgettingAll(): Chores {
    for (const entry of this.#watchers.live.values()) yield this.#forget(entry);
  }
}
