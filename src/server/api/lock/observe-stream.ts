/**
 * Serves Election.Observe, which reports the successive winners of a client election in order (F5). They are read
 * through a cursor only as fast as the client consumes them, so a stalled client costs one cursor and one bounded
 * buffer (W12).
 * Invariants: F5 (former election leaders cannot proclaim), W12 (slow watchers use bounded memory).
 */
import { watchPullBytesMax } from '../../../base/limits.ts';
import { ElectionObserver } from '../../../core/state/lock/election-observer.ts';
import { oldestKeyRange } from '../../../core/state/lock/queue.ts';
import type { Range } from '../../../core/store/commands/command.ts';
import { type Outgoing, onCallEnd } from '../../../transport/rpc/service.ts';
import type { RpcError } from '../../../transport/rpc/status.ts';
import type { CallContext } from '../call-context.ts';
import type { Api } from '../method.ts';
import { keyValueMessage } from '../wire/convert.ts';
import { rpcError, UnavailableError, unavailableError, unknownError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';

export class ObserveStream {
  readonly #api: Api;
  readonly #outgoing: Outgoing;
  readonly #observer: ElectionObserver;
  readonly #ctx: CallContext;
  readonly #range: Range;
  #blocked = false;
  #flushScheduled = false;
  #closed = false;

  constructor(api: Api, prefix: Uint8Array, outgoing: Outgoing, ctx: CallContext) {
    this.#api = api;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    this.#range = oldestKeyRange(prefix);
    this.#observer = new ElectionObserver(api.member.hub, prefix, () => this.#flushSoon());
    onCallEnd(ctx, () => this.#close());
    void this.#start();
  }

  /** Starts at the cluster's current revision, which this member may not have applied yet. */
  async #start(): Promise<void> {
    try {
      await this.#api.member.barrier(this.#ctx);
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      this.#fail(unknownError(unavailableError(error.reason)));
    }
    this.#flush();
  }

  #flushSoon(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    void this.#api.member.scheduler.runSoon('watch', () => this.#flush(), this.#ctx.peer);
  }

  /** Reads and sends one batch of updates. */
  #flush(): void {
    this.#flushScheduled = false;
    if (this.#blocked || this.#closed) return;
    const { state } = this.#api.member;
    const denial = state.authorizer.checkRead(this.#ctx.caller, this.#range);
    if (denial !== undefined) {
      this.#fail(denial === 'permissionDenied' ? unknownError(rpcError(denial)) : rpcError('usersChanged'));
      return;
    }
    const pulled = this.#observer.pull(state, watchPullBytesMax);
    for (const { kv, revision } of pulled.updates) {
      this.#write(wire.LeaderResponse.encode({ header: this.#api.headers.at(revision), kv: keyValueMessage(kv) }));
    }
    if (pulled.more) this.#flushSoon();
  }

  #write(bytes: Uint8Array): void {
    if (this.#outgoing.write(bytes) || this.#blocked) return;
    this.#blocked = true;
    this.#outgoing.whenWritable().then(() => {
      this.#blocked = false;
      this.#flushSoon();
    });
  }

  #fail(error: RpcError): void {
    this.#close();
    this.#outgoing.fail(error);
  }

  #close(): void {
    this.#closed = true;
    this.#observer.close();
  }
}
