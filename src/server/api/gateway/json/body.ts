/** Splits a request body into JSON values as it arrives. At most one incomplete value is buffered. */

import { InputBuffer } from '../../../../transport/grpc/input-buffer.ts';
import { JsonScanner } from './scanner.ts';

/** `more` means that more input is needed. `bad`, `empty` and `tooLong` are final: no further value follows. */
export type NextValue =
  | { readonly type: 'more' }
  | { readonly type: 'value'; readonly json: Buffer }
  | { readonly type: 'bad'; readonly reason: string }
  | { readonly type: 'empty' }
  | { readonly type: 'tooLong' };

export class JsonBody {
  readonly #valueBytesMax: number;
  readonly #scanner = new JsonScanner();
  /** Start of an incomplete value, already read by the scanner. */
  #partial: InputBuffer | undefined;
  #partialBytes = 0;
  /** Not yet read by the scanner. */
  #unread: Buffer = Buffer.alloc(0);
  #finalResult: NextValue | undefined;

  constructor(valueBytesMax: number) {
    this.#valueBytesMax = valueBytesMax;
  }

  /** Buffered bytes of an incomplete value. */
  get partialBytes(): number {
    return this.#partialBytes;
  }

  push(chunk: Buffer): void {
    if (this.#finalResult !== undefined) return;
    this.#unread = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
  }

  /** Returns the next value. `ended` means that the whole body has been pushed. */
  next(ended: boolean): NextValue {
    if (this.#finalResult !== undefined) return this.#finalResult;
    const chunk = this.#unread;
    const result = this.#scanner.scan(chunk);
    switch (result.type) {
      case 'value': {
        this.#unread = chunk.subarray(result.end);
        return this.#completeValue(chunk.subarray(0, result.end));
      }
      case 'bad':
        return this.#end(result);
      case 'more':
        this.#unread = Buffer.alloc(0);
        return ended ? this.#finishInput(chunk) : this.#buffer(chunk);
    }
  }

  /** Releases the buffered bytes and ends the body. */
  close(): void {
    this.#end({ type: 'empty' });
  }

  #finishInput(chunk: Buffer): NextValue {
    if (!this.#scanner.started) return this.#end({ type: 'empty' });
    const result = this.#scanner.finish(chunk.length);
    // As in Go's decoder, any incomplete value gets the same error.
    return result.type === 'value' ? this.#completeValue(chunk) : this.#end({ type: 'bad', reason: 'unexpected EOF' });
  }

  #buffer(chunk: Buffer): NextValue {
    // White space between values is not kept.
    if (!this.#scanner.started || chunk.length === 0) return { type: 'more' };
    if (this.#partialBytes + chunk.length > this.#valueBytesMax) return this.#end({ type: 'tooLong' });
    this.#partial = (this.#partial ?? new InputBuffer()).add(chunk, 0, chunk.length);
    this.#partialBytes += chunk.length;
    return { type: 'more' };
  }

  #completeValue(last: Buffer): NextValue {
    if (this.#partialBytes + last.length > this.#valueBytesMax) return this.#end({ type: 'tooLong' });
    const json = this.#partial?.add(last, 0, last.length).bytes ?? last;
    this.#release();
    return { type: 'value', json };
  }

  #end(result: NextValue): NextValue {
    this.#finalResult ??= result;
    this.#release();
    this.#unread = Buffer.alloc(0);
    return this.#finalResult;
  }

  #release(): void {
    this.#partial = undefined;
    this.#partialBytes = 0;
  }
}
