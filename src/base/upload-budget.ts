/**
 * Bounds the memory of partly received request messages (docs/internals/uploads.md). If all of them could arrive at
 * once, they could fill the memory before any is complete. So a large message continues only with a *reservation* for
 * its whole size. An `Upload` is one message, an `UploadAccount` has those of one connection, and the `UploadBudget`
 * has those of one client port. The budget moves an upload through these states:
 *
 * 1. `unreserved`: its first bytes have arrived, as flow control allows without asking. A small message stays here.
 * 2. `waiting`: it is large, and its client may send no more. It is in its connection's FIFO queue, and the
 *    connections are served round-robin.
 * 3. `reserved`: the rest may arrive. If its connection stalls, it goes back to `unreserved`, and keeps its bytes.
 *    When more of them arrive, it is `waiting` again.
 * 4. `complete`: all of it has arrived. It keeps the reservation until its method runs.
 * 5. `queued`: its request waits for admission. It keeps the reservation, because clients could otherwise upload faster
 *    than the member processes their requests.
 * 6. `released`: it no longer counts. A cancelled upload comes here from any state but `queued`.
 *
 * In the first two states an upload is *evictable*: if the bytes of all these exceed a second limit, some fail.
 *
 * An HTTP/2 connection has many uploads, and flow control lets each send some bytes without asking. So its account has
 * two further, independent states:
 *
 * - *Throttled*, from when an upload has to wait until none does. Many new streams could fill the memory with their
 *   first bytes, so they get a small window.
 * - *Suspended*, from a stall with waiting uploads until the client sends something. A paused client would get an open
 *   window for one upload after another, and use them all at once when it resumes. So it gets no reservation.
 *
 * Invariants: V6 (pending work is bounded).
 */
import { type Linked, LinkedQueue } from './collections/linked-queue.ts';
import { smallMessageBytesMax } from './limits.ts';

export interface UploadLimits {
  /** Reserved bytes, per connection and in total. */
  readonly perConnectionBytesMax: number;
  readonly reservedBytesMax: number;
  /** Buffered bytes of messages without a reservation. */
  readonly unreservedBytesMax: number;
}

export interface UploadListener {
  /** An upload that had to wait may continue. The listener must not call the budget. */
  onReserved(): void;
  /** The upload was released to make room for others, and its request must fail. */
  onEvicted(): void;
}

/** What an account needs from an HTTP/2 connection. Neither method may call the budget. */
export interface Http2Control {
  /** Gives new streams a small flow control window, or the normal one again. */
  setThrottled(isThrottled: boolean): void;
  /** Sends a frame to which a running client responds. */
  probe(): void;
}

/** A connection loses its reservations if less than this fraction of them arrives between two ticks of the budget. */
const progressMin = 1 / 32;

type UploadState = 'unreserved' | 'waiting' | 'reserved' | 'complete' | 'queued' | 'released';

function isEvictable(state: UploadState): boolean {
  return state === 'unreserved' || state === 'waiting';
}

/** One message that arrives in parts. Its methods report to the budget, which alone changes the public fields. */
export class Upload implements Linked<Upload> {
  /** Its links in the budget's order of eviction. */
  prevInQueue: Upload | undefined;
  nextInQueue: Upload | undefined;
  readonly account: UploadAccount;
  readonly listener: UploadListener;
  state: UploadState = 'unreserved';
  bufferedBytes = 0;
  sizeBytes = 0;
  reservedBytes = 0;

  constructor(account: UploadAccount, listener: UploadListener) {
    this.account = account;
    this.listener = listener;
  }

  /** The client must not be allowed to send more. */
  get isWaiting(): boolean {
    return this.state === 'waiting';
  }

  /** The bytes that the reservation covers and that have not arrived yet. */
  get expectedBytes(): number {
    return this.state === 'reserved' ? this.sizeBytes - this.bufferedBytes : 0;
  }

  /** Reports that `bufferedBytes` of at most `sizeBytes` have arrived. This may evict uploads, even this one. */
  update(bufferedBytes: number, sizeBytes: number): void {
    this.account.budget.update(this, bufferedBytes, sizeBytes);
  }

  complete(): void {
    this.account.budget.complete(this);
  }

  /** Reports that the request has entered the admission queue. */
  keepWhileQueued(): void {
    this.account.budget.keepWhileQueued(this);
  }

  /** Reports that the request has left the admission queue. A stream's next message may be arriving by then. */
  releaseFromQueue(): void {
    if (this.state === 'queued') this.account.budget.release(this);
  }

  /** Ends the upload. A queued one is left alone, because the queue still holds its request. */
  release(): void {
    if (this.state !== 'queued') this.account.budget.release(this);
  }
}

/** The large uploads of one connection, and whether they make progress. It needs no cleanup once they are released. */
export class UploadAccount implements Linked<UploadAccount> {
  prevInQueue: UploadAccount | undefined;
  nextInQueue: UploadAccount | undefined;
  readonly budget: UploadBudget;
  /** The uploads in the state `waiting`, in order of arrival. */
  readonly #waiting = new Set<Upload>();
  /** The uploads in the state `reserved`. */
  readonly #receiving = new Set<Upload>();
  #reservedBytes = 0;
  /** Bytes that must still arrive before the next tick, or the connection counts as stalled. */
  #dueBytes = 0;
  #http2: Http2Control | undefined;
  #isThrottled = false;
  #isSuspended = false;

  constructor(budget: UploadBudget) {
    this.budget = budget;
  }

  /** Call once for an HTTP/2 connection. */
  enableThrottle(control: Http2Control): void {
    this.#http2 = control;
  }

  /** Call when an HTTP/2 client has sent anything, which ends a suspension. */
  recordInput(): void {
    if (!this.#isSuspended) return;
    this.#isSuspended = false;
    this.budget.contend(this);
  }

  // Called by `UploadBudget`

  get waiting(): ReadonlySet<Upload> {
    return this.#waiting;
  }

  get receiving(): ReadonlySet<Upload> {
    return this.#receiving;
  }

  /** The upload that gets this account's next reservation. There is none while the account is suspended. */
  get nextUpload(): Upload | undefined {
    if (this.#waiting.size === 0 || this.#isSuspended) return undefined;
    const [oldest] = this.#waiting;
    return oldest;
  }

  /** Whether a tick has nothing to do for this account. */
  get isIdle(): boolean {
    return this.#waiting.size === 0 && this.#receiving.size === 0 && !this.#isThrottled;
  }

  /** Call after each change of an upload's state, with the change of its reservation. */
  track(upload: Upload, addedReservedBytes: number): void {
    if (upload.state === 'waiting') this.#waiting.add(upload);
    else this.#waiting.delete(upload);
    if (upload.state === 'reserved') this.#receiving.add(upload);
    else this.#receiving.delete(upload);
    this.#reservedBytes += addedReservedBytes;
  }

  /** The first reservation may exceed `bytesMax`, so that a message of any size can arrive. */
  mayReserve(bytes: number, bytesMax: number): boolean {
    return this.#reservedBytes === 0 || this.#reservedBytes + bytes <= bytesMax;
  }

  /** Sets how much must arrive before the next tick. */
  expectProgress(): void {
    this.#dueBytes = 0;
    for (const upload of this.#receiving) this.#dueBytes += progressMin * upload.reservedBytes;
  }

  recordProgress(bytes: number): void {
    this.#dueBytes -= bytes;
  }

  get hasStalled(): boolean {
    return this.#dueBytes > 0 && this.#receiving.size > 0;
  }

  /** Suspends an HTTP/2 account that could otherwise get its next reservation at once. */
  trySuspend(): boolean {
    if (this.#http2 === undefined || this.#waiting.size === 0) return false;
    this.#isSuspended = true;
    this.#http2.probe();
    return true;
  }

  setThrottled(isThrottled: boolean): void {
    if (this.#http2 === undefined || this.#isThrottled === isThrottled) return;
    this.#isThrottled = isThrottled;
    this.#http2.setThrottled(isThrottled);
  }
}

export class UploadBudget {
  readonly #limits: UploadLimits;
  #reservedBytes = 0;
  #evictableBytes = 0;
  /** The upload that has been silent the longest comes first. */
  readonly #evictable = new LinkedQueue<Upload>();
  /**
   * Accounts that want a reservation, in round-robin order. `#dispatch` drops one that cannot use its turn, and
   * `contend` adds it again when that may have changed.
   */
  readonly #contenders = new LinkedQueue<UploadAccount>();
  /** The accounts that `tick` visits. It removes the idle ones. */
  readonly #active = new Set<UploadAccount>();

  constructor(limits: UploadLimits) {
    this.#limits = limits;
  }

  get reservedBytes(): number {
    return this.#reservedBytes;
  }

  get evictableBytes(): number {
    return this.#evictableBytes;
  }

  account(): UploadAccount {
    return new UploadAccount(this);
  }

  /** Call once a second. It passes the reservations of stalled connections on to others, and ends throttling. */
  tick(): void {
    for (const account of this.#active) if (account.hasStalled) this.#revokeReservations(account);
    this.#dispatch();
    for (const account of this.#active) {
      // This includes the reservations that were just granted.
      account.expectProgress();
      // While other connections wait, the next large upload of this one would have to wait too.
      if (account.waiting.size === 0 && this.#contenders.isEmpty) account.setThrottled(false);
      if (account.isIdle) this.#active.delete(account);
    }
    // The bytes of the uploads that have lost their reservations are now evictable.
    this.#evict();
  }

  #revokeReservations(account: UploadAccount): void {
    for (const upload of account.receiving) this.#setState(upload, 'unreserved', 0);
    if (!account.trySuspend()) this.#enqueue(account);
  }

  // Called by `Upload` and `UploadAccount`

  update(upload: Upload, bufferedBytes: number, sizeBytes: number): void {
    const { account, state } = upload;
    if (state === 'complete' || state === 'queued' || state === 'released') return;
    const addedBytes = bufferedBytes - upload.bufferedBytes;
    upload.bufferedBytes = bufferedBytes;
    // A connection's uploads share one socket, where the bytes of a waiting upload may delay those of a reserved one.
    // The connection has not stalled then, so the bytes of any large message count as progress.
    if (sizeBytes > smallMessageBytesMax) account.recordProgress(addedBytes);
    if (state === 'reserved') return;
    upload.sizeBytes = sizeBytes;
    this.#evictableBytes += addedBytes;
    // It has just been heard from, so it becomes the last to be evicted.
    this.#evictable.remove(upload);
    this.#evictable.add(upload);
    if (state === 'unreserved' && sizeBytes > smallMessageBytesMax) this.#requestReservation(upload);
    this.#evict();
  }

  complete(upload: Upload): void {
    if (upload.state === 'reserved') this.#setState(upload, 'complete', upload.reservedBytes);
    else this.release(upload);
  }

  keepWhileQueued(upload: Upload): void {
    if (upload.state === 'complete') this.#setState(upload, 'queued', upload.reservedBytes);
  }

  release(upload: Upload): void {
    this.#setState(upload, 'released', 0);
    this.contend(upload.account);
  }

  /** Lets the account's waiting uploads, if any, compete for reservations again, and grants those that fit. */
  contend(account: UploadAccount): void {
    this.#enqueue(account);
    this.#dispatch();
  }

  #enqueue(account: UploadAccount): void {
    if (account.nextUpload !== undefined) this.#contenders.add(account);
  }

  #requestReservation(upload: Upload): void {
    const { account } = upload;
    this.#setState(upload, 'waiting', 0);
    this.#enqueue(account);
    this.#dispatch(upload);
    if (upload.isWaiting) account.setThrottled(true);
  }

  /** Grants reservations in order until one does not fit. `newcomer` has not waited, so its listener is not called. */
  #dispatch(newcomer?: Upload): void {
    const { perConnectionBytesMax, reservedBytesMax } = this.#limits;
    for (let account = this.#contenders.first; account !== undefined; account = this.#contenders.first) {
      const upload = account.nextUpload;
      // A message is charged at most half of the total, so that any size fits and none excludes all others.
      const bytes = Math.min(upload?.sizeBytes ?? 0, reservedBytesMax / 2);
      if (upload === undefined || !account.mayReserve(bytes, perConnectionBytesMax)) {
        this.#contenders.remove(account);
        continue;
      }
      if (this.#reservedBytes + bytes > reservedBytesMax) return;
      // The account goes to the end of the line, and is dropped there if this was its last waiting upload.
      this.#contenders.remove(account);
      this.#enqueue(account);
      this.#setState(upload, 'reserved', bytes);
      if (upload !== newcomer) upload.listener.onReserved();
    }
  }

  /** Makes every change of state, with all its bookkeeping. `reservedBytes` is the upload's reservation from now on. */
  #setState(upload: Upload, state: UploadState, reservedBytes: number): void {
    const wasEvictable = isEvictable(upload.state);
    if (wasEvictable && !isEvictable(state)) {
      this.#evictable.remove(upload);
      this.#evictableBytes -= upload.bufferedBytes;
    } else if (!wasEvictable && isEvictable(state)) {
      this.#evictable.add(upload);
      this.#evictableBytes += upload.bufferedBytes;
    }
    const addedReservedBytes = reservedBytes - upload.reservedBytes;
    upload.state = state;
    upload.reservedBytes = reservedBytes;
    this.#reservedBytes += addedReservedBytes;
    upload.account.track(upload, addedReservedBytes);
    if (state === 'waiting' || state === 'reserved') this.#active.add(upload.account);
  }

  #evict(): void {
    while (this.#evictableBytes > this.#limits.unreservedBytesMax) {
      const upload = this.#evictable.first as Upload;
      this.release(upload);
      upload.listener.onEvicted();
    }
  }
}
