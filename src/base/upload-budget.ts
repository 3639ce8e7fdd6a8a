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
 * The bytes in the first two states count against a second limit. Beyond that, uploads are *evicted*, and fail.
 *
 * The transport reports to an upload or an account, which passes that on to the budget. The budget makes all decisions.
 * Invariants: V6 (pending work is bounded).
 */
import { type Linked, LinkedQueue } from './collections/linked-queue.ts';
import { smallMessageBytesMax } from './limits.ts';
import { type Http2Control, UploadThrottle } from './upload-throttle.ts';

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

/** A connection loses its reservations if less than this fraction of them arrives between two ticks of the budget. */
const progressMin = 1 / 32;

type UploadState = 'unreserved' | 'waiting' | 'reserved' | 'complete' | 'queued' | 'released';

/** Whether the bytes of an upload in this state count against `unreservedBytesMax`. */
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
  /** Only an HTTP/2 connection has one. */
  throttle: UploadThrottle | undefined;

  constructor(budget: UploadBudget) {
    this.budget = budget;
  }

  /** Call once for an HTTP/2 connection. */
  enableThrottle(control: Http2Control): void {
    this.throttle = new UploadThrottle(control);
  }

  /** Call when an HTTP/2 client has sent anything, which ends a suspension. */
  recordInput(): void {
    if (this.throttle?.isSuspended !== true) return;
    this.throttle.resume();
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
    if (this.#waiting.size === 0 || this.throttle?.isSuspended === true) return undefined;
    const [oldest] = this.#waiting;
    return oldest;
  }

  /** Whether a tick has nothing to do for this account. */
  get isIdle(): boolean {
    return this.#waiting.size === 0 && this.#receiving.size === 0 && this.throttle?.isThrottled !== true;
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
}

export class UploadBudget {
  readonly #limits: UploadLimits;
  #reservedBytes = 0;
  #unreservedBytes = 0;
  /** The uploads in the states `unreserved` and `waiting`. The one that has been silent the longest comes first. */
  readonly #unreserved = new LinkedQueue<Upload>();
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

  get unreservedBytes(): number {
    return this.#unreservedBytes;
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
      if (account.waiting.size === 0 && this.#contenders.isEmpty) account.throttle?.setThrottled(false);
      if (account.isIdle) this.#active.delete(account);
    }
    // The bytes of the uploads that have lost their reservations now count as unreserved.
    this.#evict();
  }

  #revokeReservations(account: UploadAccount): void {
    for (const upload of account.receiving) this.#setState(upload, 'unreserved', 0);
    // Without a waiting upload, it cannot get a reservation before its client sends more, and needs no suspension.
    if (account.waiting.size > 0) account.throttle?.suspend();
    if (account.nextUpload !== undefined) this.#contenders.add(account);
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
    this.#unreservedBytes += addedBytes;
    // It has just been heard from, so it becomes the last to be evicted.
    this.#unreserved.remove(upload);
    this.#unreserved.add(upload);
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
    if (account.nextUpload !== undefined) this.#contenders.add(account);
    this.#dispatch();
  }

  #requestReservation(upload: Upload): void {
    const { account } = upload;
    this.#setState(upload, 'waiting', 0);
    this.#contenders.add(account);
    this.#dispatch(upload);
    if (upload.isWaiting) account.throttle?.setThrottled(true);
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
      // The account goes to the end of the line.
      this.#contenders.remove(account);
      this.#contenders.add(account);
      this.#setState(upload, 'reserved', bytes);
      if (upload !== newcomer) upload.listener.onReserved();
    }
  }

  /** Makes every change of state, with all its bookkeeping. `reservedBytes` is the upload's reservation from now on. */
  #setState(upload: Upload, state: UploadState, reservedBytes: number): void {
    const wasEvictable = isEvictable(upload.state);
    if (wasEvictable && !isEvictable(state)) {
      this.#unreserved.remove(upload);
      this.#unreservedBytes -= upload.bufferedBytes;
    } else if (!wasEvictable && isEvictable(state)) {
      this.#unreserved.add(upload);
      this.#unreservedBytes += upload.bufferedBytes;
    }
    const addedReservedBytes = reservedBytes - upload.reservedBytes;
    upload.state = state;
    upload.reservedBytes = reservedBytes;
    this.#reservedBytes += addedReservedBytes;
    upload.account.track(upload, addedReservedBytes);
    if (state === 'waiting' || state === 'reserved') this.#active.add(upload.account);
  }

  #evict(): void {
    while (this.#unreservedBytes > this.#limits.unreservedBytesMax) {
      const upload = this.#unreserved.first as Upload;
      this.release(upload);
      upload.listener.onEvicted();
    }
  }
}
