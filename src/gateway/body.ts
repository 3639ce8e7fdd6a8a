/**
 * Cuts a request's body into JSON values as they arrive. Holds the bytes of one value at most, and counts them against a budget for all
 * bodies; a body that breaks off gives its bytes back.
 */

import type { Account } from '../base/shared-limit.ts';
import { HeldBytes } from '../grpc/held-bytes.ts';
import { JsonScanner, type Scanned } from './json-scan.ts';

/** `bad`, `empty` and `refused` are final: no further value comes. */
export type NextValue =
  | { readonly type: 'more' }
  | { readonly type: 'value'; readonly json: Buffer }
  | { readonly type: 'bad'; readonly reason: string }
  | { readonly type: 'empty' }
  | { readonly type: 'refused'; readonly why: 'tooLong' | 'tooMany' };

export class JsonBody {
  readonly #budget: Account;
  readonly #valueBytesMax: number;
  readonly #scanner = new JsonScanner();
  /** Start of an incomplete value, already read by the scanner. */
  #held: HeldBytes | undefined;
  #heldBytes = 0;
  /** Not yet read by the scanner. */
  #unread: Buffer = Buffer.alloc(0);
  #over: NextValue | undefined;

  constructor(budget: Account, valueBytesMax: number) {
    this.#budget = budget;
    this.#valueBytesMax = valueBytesMax;
  }

  push(chunk: Buffer): void {
    if (this.#over !== undefined) return;
    this.#unread = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
  }

  /** Returns the next value received; `ended`: no more bytes come. */
  next(ended: boolean): NextValue {
    if (this.#over !== undefined) return this.#over;
    const chunk = this.#unread;
    const scanned = this.#scanner.scan(chunk);
    switch (scanned.type) {
      case 'value': {
        this.#unread = chunk.subarray(scanned.end);
        return this.#whole(chunk.subarray(0, scanned.end));
      }
      case 'bad':
        return this.#end({ type: 'bad', reason: scanned.reason });
      case 'more':
        this.#unread = Buffer.alloc(0);
        return ended ? this.#last(chunk) : this.#hold(chunk);
    }
  }

  /** Gives all bytes back and ends the body. */
  close(): void {
    this.#end({ type: 'empty' });
  }

  #last(chunk: Buffer): NextValue {
    if (!this.#scanner.started) return this.#end({ type: 'empty' });
    const scanned: Scanned = this.#scanner.finish(chunk.length);
    // As in Go's decoder, any incomplete value gets the same error.
    return scanned.type === 'value' ? this.#whole(chunk) : this.#end({ type: 'bad', reason: 'unexpected EOF' });
  }

  #hold(chunk: Buffer): NextValue {
    // White space between values is not kept.
    if (!this.#scanner.started || chunk.length === 0) return { type: 'more' };
    if (this.#heldBytes + chunk.length > this.#valueBytesMax) return this.#end({ type: 'refused', why: 'tooLong' });
    if (!this.#budget.acquire(chunk.length)) return this.#end({ type: 'refused', why: 'tooMany' });
    this.#held = (this.#held ?? new HeldBytes()).add(chunk, 0, chunk.length);
    this.#heldBytes += chunk.length;
    return { type: 'more' };
  }

  #whole(last: Buffer): NextValue {
    if (this.#heldBytes + last.length > this.#valueBytesMax) return this.#end({ type: 'refused', why: 'tooLong' });
    const json = this.#held?.add(last, 0, last.length).bytes ?? last;
    this.#release();
    return { type: 'value', json };
  }

  #end(how: NextValue): NextValue {
    this.#over ??= how;
    this.#release();
    this.#unread = Buffer.alloc(0);
    return this.#over;
  }

  #release(): void {
    this.#budget.release(this.#heldBytes);
    this.#held = undefined;
    this.#heldBytes = 0;
  }
}
