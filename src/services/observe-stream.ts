/**
 * One Observe stream. Reads an election's leaders through a cursor (`lock/leaders.ts`), only as fast as the caller takes them, so a reader
 * that stops costs one cursor and one bounded buffer (W12). F5: leaders in order.
 */
import { watchPullBytesMax, watchPullsPerTurnMax } from '../base/limits.ts';
import { Leaders } from '../lock/leaders.ts';
import { oldestIn } from '../lock/queue.ts';
import type { Range } from '../state/command.ts';
import { onceOver } from '../wire/call-end.ts';
import { keyValueMessage } from '../wire/convert.ts';
import { type RpcError, rpcError, UnavailableError, unavailableError, unknownError } from '../wire/errors.ts';
import { queueWire } from '../wire/queue-messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext, Outgoing } from '../wire/transport.ts';
import { Headers } from './header.ts';
import type { Member } from './member.ts';

export class ObserveStream {
  readonly #member: Member;
  readonly #headers: Headers;
  readonly #outgoing: Outgoing;
  readonly #leaders: Leaders;
  readonly #ctx: CallContext;
  readonly #asked: Range;
  #blocked = false;
  #flushDue = false;
  #over = false;

  constructor(member: Member, prefix: Uint8Array, outgoing: Outgoing, ctx: CallContext) {
    this.#member = member;
    this.#headers = new Headers(member);
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    this.#asked = oldestIn(prefix);
    this.#leaders = new Leaders(member.hub, prefix, () => this.#flushSoon(queueMicrotask));
    onceOver(ctx, () => this.#close());
    void this.#begin(ctx);
  }

  /** Begins at the present of the cluster, which this member may not have applied yet. */
  async #begin(ctx: CallContext): Promise<void> {
    try {
      await this.#member.barrier(ctx);
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      this.#fail(unknownError(unavailableError(error.why)));
    }
    this.#flush();
  }

  #flushSoon(later: (step: () => void) => void): void {
    if (this.#flushDue || this.#blocked || this.#over) return;
    this.#flushDue = true;
    later(() => {
      this.#flushDue = false;
      this.#flush();
    });
  }

  /** Pulls and sends until nothing is left, the caller is slow, or other work is due. */
  #flush(): void {
    for (let pulls = 0; pulls < watchPullsPerTurnMax && !this.#blocked && !this.#over; pulls++) {
      const { state } = this.#member;
      const denial = state.permits.readDenial(this.#ctx.caller, this.#asked);
      if (denial !== undefined) {
        this.#fail(denial === 'permissionDenied' ? unknownError(rpcError(denial)) : rpcError('usersChanged'));
        return;
      }
      const pulled = this.#leaders.pull(state, watchPullBytesMax);
      for (const { kv, revision } of pulled.seen) {
        const response = { header: this.#headers.at(revision), kv: keyValueMessage(kv) };
        this.#write(queueWire.LeaderResponse.encode(response));
      }
      if (pulled.stepped) this.#flushSoon((step) => void readTurns.step(this.#ctx.peer).then(step));
      if (pulled.stepped || !pulled.more) return;
    }
    this.#flushSoon(setImmediate);
  }

  #write(bytes: Uint8Array): void {
    if (this.#outgoing.write(bytes) || this.#blocked) return;
    this.#blocked = true;
    this.#outgoing.whenWritable().then(() => {
      this.#blocked = false;
      this.#flushSoon(setImmediate);
    });
  }

  #fail(error: RpcError): void {
    this.#close();
    this.#outgoing.fail(error);
  }

  #close(): void {
    this.#over = true;
    this.#leaders.end();
  }
}
