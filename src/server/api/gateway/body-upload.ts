/** Applies the `UploadBudget` to the JSON values of one request body, and pauses or resumes reading it. */
import { smallMessageBytesMax } from '../../../base/limits.ts';
import { Upload, type UploadListener } from '../../../base/upload-budget.ts';
import type { HttpConnections, HttpRequest } from './exchange.ts';

export class BodyUpload implements UploadListener {
  readonly #request: HttpRequest;
  readonly #connections: HttpConnections;
  readonly #valueBytesMax: number;
  /** Whether the body is known to consist of one value of `#valueBytesMax` bytes. */
  readonly #isSizeKnown: boolean;
  readonly onEvicted: () => void;
  /** The value that is arriving, or the only value of a call that takes one request. */
  #upload: Upload | undefined;
  #isPaused = false;
  #isRunning = false;
  #isClientWaiting = false;

  constructor(
    request: HttpRequest,
    connections: HttpConnections,
    options: { readonly valueBytesMax: number; readonly isStream: boolean; readonly onEvicted: () => void },
  ) {
    const contentLength = Number(request.headers['content-length'] ?? Number.POSITIVE_INFINITY);
    this.#request = request;
    this.#connections = connections;
    this.#valueBytesMax = Math.min(contentLength, options.valueBytesMax);
    this.#isSizeKnown = !options.isStream && Number.isFinite(contentLength);
    this.onEvicted = options.onEvicted;
  }

  /** Reserves memory for an incomplete value. A large one of unknown size counts as the largest possible. */
  reserve(bufferedBytes: number): void {
    if (bufferedBytes === 0 || bufferedBytes === this.#upload?.bufferedBytes) return;
    const account = this.#connections.getUploadAccount(this.#request);
    if (account === undefined) return;
    this.#upload ??= new Upload(account, this);
    const mayBeLarge = this.#isSizeKnown || bufferedBytes > smallMessageBytesMax;
    this.#upload.update(bufferedBytes, mayBeLarge ? this.#valueBytesMax : bufferedBytes);
    this.#apply();
  }

  /** Suspends the request timeout. A single request keeps its reservation, as it may have to wait for admission. */
  onInvoked(): void {
    this.#upload?.complete();
    this.#isRunning = true;
    this.#apply();
  }

  /** Reads and drops what the client still sends, or its connection would stall. The request timeout limits that. */
  onCallEnded(): void {
    this.release();
    this.#isPaused = false;
    this.#isRunning = false;
    this.#apply();
  }

  /** The request has entered or left the admission queue. Leaving it releases the upload. */
  setQueued(isQueued: boolean): void {
    if (isQueued) this.#upload?.keepWhileQueued();
    else this.#upload?.releaseFromQueue();
  }

  /** Frees the reservation of the current value. That of a queued request stays until it leaves the queue. */
  release(): void {
    this.#upload?.release();
    if (this.#upload?.state === 'released') this.#upload = undefined;
    this.#apply();
  }

  /** Pauses or resumes reading for the method's sake. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#apply();
  }

  onReserved(): void {
    this.#apply();
  }

  #apply(): void {
    const request = this.#request;
    const isWaiting = this.#upload?.isWaiting === true;
    if (this.#isClientWaiting !== (isWaiting || this.#isRunning)) {
      this.#isClientWaiting = !this.#isClientWaiting;
      this.#connections.setWaiting(request, this.#isClientWaiting);
    }
    request.setUpload?.(this.#upload);
    if (this.#isPaused || (isWaiting && request.setUpload === undefined)) request.pause();
    else request.resume();
  }
}
