/**
 * One call's way through the queue of a lock or an election. Thousands may wait, so it goes on by plain steps: a suspended function takes a
 * kilobyte for each call. Keeps F3: after a wait the answer comes in the step that finds the key first, in a state read through a barrier.
 */
import { byteString, compareBytes } from '../base/bytes.ts';
import type { PartedMap } from '../base/parted-map.ts';
import {
  type Candidate,
  candidateKey,
  type Joined,
  joinCommand,
  joinedOf,
  leaveCommand,
  leaveUnknownCommand,
  oldestIn,
  proclaimCommand,
  QueueWait,
  queuePrefix,
} from '../lock/queue.ts';
import type { Command, LeaseId } from '../state/command.ts';
import { onceOver } from '../wire/call-end.ts';
import { rpcError, UnavailableError } from '../wire/errors.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext } from '../wire/transport.ts';
import { mustPass } from './callers.ts';
import type { Member } from './member.ts';
import { write } from './write.ts';

export interface QueueRequest {
  readonly name: Uint8Array;
  /** NO_LEASE: the server grants one. */
  readonly lease: LeaseId;
  readonly value: Uint8Array;
  /** Whether `value` replaces the value of a lease that is already in the queue. */
  readonly proclaims: boolean;
  /** Encoded size of the request. */
  readonly bytes: number;
}

/** A key's turn in the queue. */
export interface Turn {
  readonly key: Uint8Array;
  /** Create revision of the key. */
  readonly token: number;
  readonly lease: LeaseId;
  /** Revision of the store when the key entered the queue, or was found in it. */
  readonly enteredAt: number;
  /** Revision of the store at which the key was found to be first. */
  readonly foundAt: number;
}

/** Calls of this member that share one key. */
interface Sharers {
  calls: number;
  /** One of them was told that it is first, so the end of the others must not remove the key. */
  answered: boolean;
}

/** What a call needs from its member. */
export interface QueueHall {
  readonly member: Member;
  /** By key and create revision. */
  readonly sharers: PartedMap<Sharers>;
  /** Removes a key in the background. `command` makes the command when it is due. */
  leave(command: () => Command): void;
}

export class QueueCall {
  readonly #hall: QueueHall;
  readonly #request: QueueRequest;
  readonly #ctx: CallContext;
  readonly #leaves: boolean;
  readonly #done: (turn: Turn | 'gone') => void;
  readonly #failed: (error: unknown) => void;
  #candidate: Candidate | undefined;
  #sharers: Sharers | undefined;
  #enteredAt = 0;
  #wait: QueueWait | undefined;
  /** Nothing happens until the next wake. */
  #sleeps = false;

  /** `leaves`: a key that is not first goes with its call. Calls `done` or `failed` once. */
  constructor(
    hall: QueueHall,
    request: QueueRequest,
    ctx: CallContext,
    leaves: boolean,
    done: (turn: Turn | 'gone') => void,
    failed: (error: unknown) => void,
  ) {
    this.#hall = hall;
    this.#request = request;
    this.#ctx = ctx;
    this.#leaves = leaves;
    this.#done = done;
    this.#failed = failed;
  }

  /** Enters the queue. If that fails it rejects, and calls neither `done` nor `failed`. */
  async start(onJoined: () => void): Promise<void> {
    if (this.#isOver()) throw rpcError('callOver');
    const { name, lease, value, bytes } = this.#request;
    const prefix = queuePrefix(name);
    const { member } = this.#hall;
    const revisionBefore = member.state.revision;
    try {
      const { result, revision } = await write(member, joinCommand(prefix, lease, value), 'txn', this.#ctx, bytes);
      onJoined();
      this.#joined(joinedOf(prefix, lease, result, revision), revision);
    } catch (error) {
      // The join may still happen, or have happened. Its key is then newer than this member's state was.
      if (error instanceof UnavailableError && this.#leaves)
        this.#hall.leave(() => leaveUnknownCommand(candidateKey(prefix, lease), revisionBefore));
      throw error;
    }
  }

  #joined({ candidate, created, first, value }: Joined, revision: number): void {
    this.#candidate = candidate;
    this.#enteredAt = revision;
    this.#sharers = this.#share(candidate);
    const { proclaims, value: wanted } = this.#request;
    // If the caller has gone, a key that is new or must wait is removed. A key that was already first stays.
    if (this.#isOver() && (created || !first)) this.#fail(rpcError('callOver'));
    else if (proclaims && !created && compareBytes(value, wanted) !== 0) this.#proclaim(candidate, first);
    else this.#queued(first);
  }

  #proclaim({ key, createRevision }: Candidate, first: boolean): void {
    const { lease, value, bytes } = this.#request;
    proclaim(this.#hall.member, { key, createRevision, lease }, value, this.#ctx, bytes).then(
      (done) => (done === undefined ? this.#fail(rpcError('electionNotLeader')) : this.#queued(first)),
      this.#fail,
    );
  }

  #isOver(): boolean {
    return this.#ctx.over ?? this.#ctx.signal.aborted;
  }

  #queued(first: boolean): void {
    if (first) {
      this.#first(this.#enteredAt);
      return;
    }
    this.#wait = new QueueWait(this.#hall.member.hub, this.#candidate as Candidate, this.#wake);
    onceOver(this.#ctx, this.#wake);
    this.#lookSoon(false);
  }

  /** Inside a turn of the node, so it looks later. */
  readonly #wake = (): void => {
    if (!this.#sleeps) return;
    this.#sleeps = false;
    this.#lookSoon(false);
  };

  /** One entry of the log may bring thousands of callers. `confirmed`: a barrier was passed since the key was found first. */
  #lookSoon(confirmed: boolean): void {
    readTurns
      .step(this.#ctx.peer)
      .then(() => this.#look(confirmed))
      .catch(this.#fail);
  }

  #look(confirmed: boolean): void {
    if (this.#isOver()) throw rpcError('callOver');
    const { state } = this.#hall.member;
    if (state.permits.enabled) this.#checkPermissions();
    this.#sleeps = true;
    const place = (this.#wait as QueueWait).look(state);
    if (place === 'waits') return;
    this.#sleeps = false;
    if (place === 'gone') this.#end('gone');
    else if (confirmed) this.#first(state.revision);
    else this.#confirm(this.#ctx.signal).then((sure) => this.#lookSoon(sure), this.#fail);
  }

  /** The caller may have lost a permission while it waited. It must still be allowed to read the queue and to write its key (A1). */
  #checkPermissions(): void {
    const { prefix, key, createRevision } = this.#candidate as Candidate;
    const { permits } = this.#hall.member.state;
    mustPass(permits.readDenial(this.#ctx.caller, oldestIn(prefix)));
    mustPass(permits.txnDenial(this.#ctx.caller, leaveCommand(key, createRevision)));
  }

  /** Reads through a barrier. False: there is no leader or the answer was lost, so try again. */
  async #confirm(signal: AbortSignal): Promise<boolean> {
    try {
      await this.#hall.member.barrier({ timeoutMs: undefined, signal });
      return true;
    } catch (error) {
      if (!(error instanceof UnavailableError && (error.why === 'noLeader' || error.why === 'timedOut'))) throw error;
      // The member has already delayed this answer, so one round of the event loop is enough.
      await new Promise((resolve) => setImmediate(resolve));
      return false;
    }
  }

  #first(foundAt: number): void {
    const { key, createRevision: token } = this.#candidate as Candidate;
    (this.#sharers as Sharers).answered = true;
    this.#end({ key, token, lease: this.#request.lease, enteredAt: this.#enteredAt, foundAt });
  }

  #end(turn: Turn | 'gone'): void {
    this.#unshare();
    this.#done(turn);
  }

  readonly #fail = (error: unknown): void => {
    const { key, createRevision } = this.#candidate as Candidate;
    const { calls, answered } = this.#sharers as Sharers;
    if (this.#leaves && calls === 1 && !answered) this.#hall.leave(() => leaveCommand(key, createRevision));
    this.#unshare();
    this.#failed(error);
  };

  #share(candidate: Candidate): Sharers {
    const name = sharedName(candidate);
    const sharers = this.#hall.sharers.get(name) ?? { calls: 0, answered: false };
    sharers.calls++;
    this.#hall.sharers.set(name, sharers);
    return sharers;
  }

  #unshare(): void {
    this.#wait?.end();
    if (--(this.#sharers as Sharers).calls === 0) this.#hall.sharers.delete(sharedName(this.#candidate as Candidate));
  }
}

/** Sets a new value for a key that was won. Returns the revision; undefined if the key is gone. */
export async function proclaim(
  member: Member,
  {
    key,
    createRevision,
    lease,
  }: { readonly key: Uint8Array; readonly createRevision: number; readonly lease: LeaseId },
  value: Uint8Array,
  ctx: CallContext,
  bytes: number,
): Promise<number | undefined> {
  const command = proclaimCommand(key, createRevision, value, lease);
  const { result, revision } = await write(member, command, 'txn', ctx, bytes);
  return result.succeeded ? revision : undefined;
}

function sharedName({ key, createRevision }: Candidate): string {
  return `${createRevision} ${byteString(key)}`;
}
