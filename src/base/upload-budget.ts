/**
 * Bounds the memory of partly received request messages, and decides which of them may continue
 * (docs/internals/uploads.md). An `Upload` is one message, an `UploadAccount` has those of one connection, and the
 * `UploadBudget` has those of one client port.
 *
 * A large message continues only with a reservation for its whole size, so it can always be completed. Until it has
 * one, it waits in its connection's FIFO queue, and the connections are served round-robin. A connection that stalls
 * loses its reservations. Flow control lets a client send the start of any message without a reservation, so those
 * bytes count against a second limit. Beyond that limit, uploads are evicted.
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

/** A connection loses its reservations if less than this fraction of them arrives between two ticks of the budget. */
const progressMin = 1 / 32;

/**
 * - `unreserved`: the message is small, or has lost its reservation. More bytes of a large one make it wait again.
 * - `complete`: the whole message has arrived. It keeps its reservation, if it has one.
 */
type UploadState = 'unreserved' | 'waiting' | 'reserved' | 'complete' | 'released';

/** One message that arrives in parts. Only `UploadBudget` may change the public fields. */
export class Upload implements Linked<Upload> {
  prevInQueue: Upload | undefined;
  nextInQueue: Upload | undefined;
  readonly account: UploadAccount;
  readonly listener: UploadListener;
  state: UploadState = 'unreserved';
  bufferedBytes = 0;
  sizeBytes = 0;
  reservedBytes = 0;
  #isQueued = false;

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

  /**
   * Reports that the request has entered or left the admission queue; leaving releases the upload. A queued request
   * keeps its reservation, because clients could otherwise upload faster than the member processes their requests.
   */
  setQueued(isQueued: boolean): void {
    this.#isQueued = isQueued;
    this.release();
  }

  /** Ends the upload in any state. For a queued request, this takes effect when it leaves the queue. */
  release(): void {
    if (!this.#isQueued) this.account.budget.release(this);
  }
}

/** The uploads of one connection. It needs no cleanup once they are released. Only `UploadBudget` may modify it. */
export class UploadAccount implements Linked<UploadAccount> {
  prevInQueue: UploadAccount | undefined;
  nextInQueue: UploadAccount | undefined;
  readonly budget: UploadBudget;
  /** The uploads in the states `waiting`, in order of arrival, and `reserved`. */
  readonly waiting = new Set<Upload>();
  readonly receiving = new Set<Upload>();
  reservedBytes = 0;
  /** Bytes that must still arrive before the next tick, or the connection loses its reservations (`progressMin`). */
  dueBytes = 0;
  /**
   * True from when an upload has to wait, until a tick finds that none of this account's uploads waits, and that no
   * account waits for the total to fall. Meanwhile, an HTTP/2 connection gives its streams a smaller initial window.
   */
  isThrottled = false;
  /**
   * The connection has lost its reservations, and sent nothing since. Each reservation opens the flow control window of
   * a stream. A paused client would get an open window for one upload after another, and use them all at once when it
   * resumes. So a suspended account gets no reservations.
   */
  isSuspended = false;
  #onThrottle: ((isThrottled: boolean) => void) | undefined;

  constructor(budget: UploadBudget) {
    this.budget = budget;
  }

  /**
   * Sets a callback for changes of `isThrottled`. It is also called on suspension, which only input from the client
   * ends. It must then send something that a live client responds to, such as SETTINGS. It must not call the budget.
   */
  onThrottle(callback: (isThrottled: boolean) => void): void {
    this.#onThrottle = callback;
  }

  setThrottled(isThrottled: boolean): void {
    if (this.isThrottled === isThrottled) return;
    this.isThrottled = isThrottled;
    this.#onThrottle?.(isThrottled);
  }

  /** Does nothing without an `onThrottle` callback, because the client could not be asked to respond. */
  suspend(): void {
    this.isSuspended = this.#onThrottle !== undefined;
    this.#onThrottle?.(this.isThrottled);
  }

  /** Call when the client of a multiplexed connection has sent anything. */
  recordInput(): void {
    if (!this.isSuspended) return;
    this.isSuspended = false;
    this.budget.contend(this);
  }
}

export class UploadBudget {
  readonly #limits: UploadLimits;
  #reservedBytes = 0;
  #unreservedBytes = 0;
  /** The uploads in the states `unreserved` and `waiting`. The one that has been silent the longest comes first. */
  readonly #unreserved = new LinkedQueue<Upload>();
  /**
   * Accounts that wait for the total of reserved bytes to fall, in round-robin order. An account leaves while it is
   * suspended or at its own limit, and `contend` adds it again.
   */
  readonly #contenders = new LinkedQueue<UploadAccount>();
  /** Includes every account that is throttled or is receiving with a reservation. */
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
    // A connection that still has bytes due has stalled since the last tick.
    for (const account of this.#active) {
      if (account.dueBytes <= 0 || account.receiving.size === 0) continue;
      for (const upload of account.receiving) this.#revoke(upload);
      if (account.waiting.size > 0) account.suspend();
      this.#contenders.add(account);
    }
    this.#dispatch();
    // The progress due at the next tick includes that of the reservations that were just granted.
    for (const account of this.#active) {
      account.dueBytes = 0;
      for (const upload of account.receiving) account.dueBytes += progressMin * upload.reservedBytes;
      if (account.waiting.size === 0 && this.#contenders.isEmpty) account.setThrottled(false);
      if (account.receiving.size === 0 && !account.isThrottled) this.#active.delete(account);
    }
    this.#evict();
  }

  // Called by `Upload` and `UploadAccount`

  update(upload: Upload, bufferedBytes: number, sizeBytes: number): void {
    const { account, state } = upload;
    if (state === 'complete' || state === 'released') return;
    const addedBytes = bufferedBytes - upload.bufferedBytes;
    upload.bufferedBytes = bufferedBytes;
    // A connection's uploads share one socket, where the bytes of a waiting upload may delay those of a reserved one.
    // The connection has not stalled then, so the bytes of any large message count as progress.
    if (sizeBytes > smallMessageBytesMax) account.dueBytes -= addedBytes;
    if (state === 'reserved') return;
    upload.sizeBytes = sizeBytes;
    this.#unreservedBytes += addedBytes;
    this.#unreserved.remove(upload);
    this.#unreserved.add(upload);
    if (state === 'unreserved' && sizeBytes > smallMessageBytesMax) this.#enqueue(upload);
    this.#evict();
  }

  complete(upload: Upload): void {
    if (upload.state !== 'reserved') this.release(upload);
    else {
      upload.account.receiving.delete(upload);
      upload.state = 'complete';
    }
  }

  release(upload: Upload): void {
    const { account, state } = upload;
    upload.state = 'released';
    if (state === 'reserved' || state === 'complete') this.#returnReservation(upload);
    else if (state !== 'released') this.#removeUnreserved(upload);
    this.contend(account);
  }

  contend(account: UploadAccount): void {
    if (account.waiting.size > 0) this.#contenders.add(account);
    this.#dispatch();
  }

  #enqueue(upload: Upload): void {
    const { account } = upload;
    upload.state = 'waiting';
    account.waiting.add(upload);
    this.#active.add(account);
    this.#contenders.add(account);
    this.#dispatch(upload);
    if (upload.isWaiting) account.setThrottled(true);
  }

  /** Grants reservations in order until one does not fit. `newcomer` has not waited, so its listener is not called. */
  #dispatch(newcomer?: Upload): void {
    const { perConnectionBytesMax, reservedBytesMax } = this.#limits;
    for (let account = this.#contenders.first; account !== undefined; account = this.#contenders.first) {
      const [upload] = account.waiting;
      // A message is charged at most half of the total, so that any size fits and none excludes all others.
      const bytes = Math.min(upload?.sizeBytes ?? 0, reservedBytesMax / 2);
      const isAtLimit = account.reservedBytes > 0 && account.reservedBytes + bytes > perConnectionBytesMax;
      if (upload === undefined || isAtLimit || account.isSuspended) {
        this.#contenders.remove(account);
        continue;
      }
      if (this.#reservedBytes + bytes > reservedBytesMax) return;
      this.#contenders.remove(account);
      this.#contenders.add(account);
      this.#reserve(upload, bytes);
      if (upload !== newcomer) upload.listener.onReserved();
    }
  }

  #reserve(upload: Upload, bytes: number): void {
    this.#removeUnreserved(upload);
    upload.state = 'reserved';
    upload.reservedBytes = bytes;
    upload.account.receiving.add(upload);
    upload.account.reservedBytes += bytes;
    this.#reservedBytes += bytes;
  }

  /** The upload keeps its bytes, and may continue later. */
  #revoke(upload: Upload): void {
    this.#returnReservation(upload);
    upload.state = 'unreserved';
    this.#unreserved.add(upload);
    this.#unreservedBytes += upload.bufferedBytes;
  }

  #returnReservation(upload: Upload): void {
    upload.account.receiving.delete(upload);
    upload.account.reservedBytes -= upload.reservedBytes;
    this.#reservedBytes -= upload.reservedBytes;
    upload.reservedBytes = 0;
  }

  #removeUnreserved(upload: Upload): void {
    upload.account.waiting.delete(upload);
    this.#unreserved.remove(upload);
    this.#unreservedBytes -= upload.bufferedBytes;
  }

  #evict(): void {
    while (this.#unreservedBytes > this.#limits.unreservedBytesMax) {
      const upload = this.#unreserved.first as Upload;
      this.release(upload);
      upload.listener.onEvicted();
    }
  }
}
