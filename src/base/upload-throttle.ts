/**
 * Two rules that the `UploadBudget` needs only for HTTP/2, where one connection has many uploads, and flow control lets
 * each of them send some bytes without asking (docs/internals/uploads.md).
 */

/** What the rules need from the connection. Neither method may call the budget. */
export interface Http2Control {
  /** Gives new streams a small flow control window, or the normal one again. */
  setThrottled(isThrottled: boolean): void;
  /** Sends a frame to which a running client responds. */
  probe(): void;
}

export class UploadThrottle {
  readonly #control: Http2Control;
  #isThrottled = false;
  #isSuspended = false;

  constructor(control: Http2Control) {
    this.#control = control;
  }

  get isThrottled(): boolean {
    return this.#isThrottled;
  }

  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /**
   * Each new stream may send its initial window without a reservation, so many streams could fill the memory. While
   * uploads have to wait, the connection is therefore *throttled*: new streams get a small window.
   */
  setThrottled(isThrottled: boolean): void {
    if (this.#isThrottled === isThrottled) return;
    this.#isThrottled = isThrottled;
    this.#control.setThrottled(isThrottled);
  }

  /**
   * Each reservation opens the window of a stream. A paused client would get an open window for one upload after
   * another, and use them all at once when it resumes. So a stalled connection is *suspended*: it gets no reservation
   * until its client sends something, such as the response to the probe.
   */
  suspend(): void {
    this.#isSuspended = true;
    this.#control.probe();
  }

  resume(): void {
    this.#isSuspended = false;
  }
}
