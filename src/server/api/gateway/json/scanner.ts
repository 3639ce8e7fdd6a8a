/**
 * Validates JSON incrementally and finds the end of each value, with the error texts of Go's encoding/json
 * (scanner.go). It buffers nothing and builds no values. `jsonToProtobuf` reads the text afterwards, so that numbers
 * keep every digit and unused values are never built.
 *
 * It is a state machine that reads one byte at a time. `#state` says what may come next, and `#stack` what is being
 * read in each open object or array.
 */
import { jsonDepthMax } from '../../../../base/limits.ts';
import { quoteGoByte } from './go-quote.ts';

/** Result of `scan`: more bytes are needed, the value ends before index `end`, or it is invalid. */
export type ScanResult =
  | { readonly type: 'more' }
  | { readonly type: 'value'; readonly end: number }
  | { readonly type: 'bad'; readonly reason: string };

const more: ScanResult = { type: 'more' };

// States, named after the functions of Go's scanner. `…OrEmpty` follows an opening bracket or brace. The states from
// `afterMinus` to `inExponent` follow the parts of a number, such as -1.5e+3. `atEnd` follows a top-level value.
const beginValue = 0;
const beginValueOrEmpty = 1;
const beginKeyOrEmpty = 2;
const beginKey = 3;
const afterValue = 4;
const inString = 5;
const inEscape = 6;
const inHex = 7;
const afterMinus = 8;
const afterZero = 9;
const inDigits = 10;
const afterPoint = 11;
const inFraction = 12;
const afterE = 13;
const afterESign = 14;
const inExponent = 15;
const inLiteral = 16;
const atEnd = 17;

// Parse states on the stack, one per open object or array.
const objectKey = 0;
const objectValue = 1;
const arrayValue = 2;

const ascii = (char: string): number => char.charCodeAt(0);
const [quote, backslash, colon, comma] = [ascii('"'), ascii('\\'), ascii(':'), ascii(',')];
const [openBrace, closeBrace, openBracket, closeBracket] = [ascii('{'), ascii('}'), ascii('['), ascii(']')];
const [plus, minus, point, zero] = [ascii('+'), ascii('-'), ascii('.'), ascii('0')];
const literalsByFirstByte = new Map(['true', 'false', 'null'].map((literal) => [ascii(literal), literal]));

/** Scans consecutive values. It resets itself after each one. */
export class JsonScanner {
  #state = beginValue;
  readonly #stack: number[] = [];
  #literal = '';
  #literalOffset = 0;
  #hexLeft = 0;
  #started = false;
  /** Whether the value ended with a closing brace or bracket, so that the byte just read is part of it. */
  #closed = false;
  #reason = '';

  /** The first byte of a value has been read. */
  get started(): boolean {
    return this.#started;
  }

  /** Scans the next bytes of the input. Must not be called after `bad`. */
  scan(bytes: Uint8Array): ScanResult {
    for (let offset = 0; offset < bytes.length; offset++) {
      const byte = bytes[offset] ?? 0;
      // Fast path: most bytes of a large body are inside long strings.
      if (this.#state === inString && byte >= 0x20 && byte !== quote && byte !== backslash) continue;
      this.#step(byte);
      if (this.#reason !== '') return { type: 'bad', reason: this.#reason };
      // A number or literal ends before the current byte, and an object or array ends with it.
      if (this.#state === atEnd) return this.#completeValue(this.#closed ? offset + 1 : offset);
      // A top-level string ends with its closing quote.
      if (this.#stack.length === 0 && this.#state === afterValue && byte === quote) {
        return this.#completeValue(offset + 1);
      }
    }
    return more;
  }

  /**
   * Signals the end of the input at `length`. A number ends only at the next byte, so this supplies a space. If the
   * value is still incomplete, the result is `bad`, and its reason may be empty.
   */
  finish(length: number): ScanResult {
    this.#step(ascii(' '));
    if (this.#state === atEnd && this.#reason === '') return this.#completeValue(length);
    return { type: 'bad', reason: this.#reason };
  }

  #completeValue(end: number): ScanResult {
    this.#state = beginValue;
    this.#started = false;
    return { type: 'value', end };
  }

  #step(byte: number): void {
    switch (this.#state) {
      case beginValueOrEmpty:
        if (byte === closeBracket) this.#endValue(byte);
        else this.#beginValue(byte);
        break;
      case beginValue:
        this.#beginValue(byte);
        break;
      case beginKeyOrEmpty:
        if (byte === closeBrace) {
          // `#endValue` accepts a closing brace only after a pair, so an empty object is treated as if it had one.
          this.#stack[this.#stack.length - 1] = objectValue;
          this.#endValue(byte);
        } else this.#beginKey(byte);
        break;
      case beginKey:
        this.#beginKey(byte);
        break;
      case afterValue:
        this.#endValue(byte);
        break;
      case inString:
        if (byte === quote) this.#state = afterValue;
        else if (byte === backslash) this.#state = inEscape;
        else if (byte < 0x20) this.#fail(byte, 'in string literal');
        break;
      case inEscape:
        if (byte === ascii('u')) {
          this.#state = inHex;
          this.#hexLeft = 4;
        } else if ('bfnrt\\/"'.includes(String.fromCharCode(byte))) this.#state = inString;
        else this.#fail(byte, 'in string escape code');
        break;
      case inHex:
        if (!isHex(byte)) this.#fail(byte, 'in \\u hexadecimal character escape');
        else if (--this.#hexLeft === 0) this.#state = inString;
        break;
      case inLiteral:
        this.#stepLiteral(byte);
        break;
      default:
        this.#stepNumber(byte);
    }
  }

  #beginValue(byte: number): void {
    if (isSpace(byte)) return;
    this.#started = true;
    this.#closed = false;
    if (byte === openBrace) this.#push(byte, objectKey, beginKeyOrEmpty);
    else if (byte === openBracket) this.#push(byte, arrayValue, beginValueOrEmpty);
    else if (byte === quote) this.#state = inString;
    else if (byte === minus) this.#state = afterMinus;
    else if (byte === zero) this.#state = afterZero;
    else if (isDigit(byte)) this.#state = inDigits;
    else this.#beginLiteral(byte);
  }

  #beginKey(byte: number): void {
    if (byte === quote) this.#state = inString;
    else if (!isSpace(byte)) this.#fail(byte, 'looking for beginning of object key string');
  }

  #push(byte: number, parseState: number, state: number): void {
    this.#stack.push(parseState);
    this.#state = state;
    if (this.#stack.length > jsonDepthMax) this.#fail(byte, 'exceeded max depth');
  }

  /** Handles a byte after a complete value or key. */
  #endValue(byte: number): void {
    const last = this.#stack.length - 1;
    if (last < 0) {
      this.#state = atEnd;
      return;
    }
    this.#state = afterValue;
    if (isSpace(byte)) return;
    switch (this.#stack[last]) {
      case objectKey:
        if (byte !== colon) this.#fail(byte, 'after object key');
        this.#stack[last] = objectValue;
        this.#state = beginValue;
        break;
      case objectValue:
        if (byte === closeBrace) this.#pop();
        else if (byte !== comma) this.#fail(byte, 'after object key:value pair');
        else {
          this.#stack[last] = objectKey;
          this.#state = beginKey;
        }
        break;
      default:
        if (byte === closeBracket) this.#pop();
        else if (byte !== comma) this.#fail(byte, 'after array element');
        else this.#state = beginValue;
    }
  }

  #pop(): void {
    this.#stack.pop();
    if (this.#stack.length > 0) return;
    this.#closed = true;
    this.#state = atEnd;
  }

  #beginLiteral(byte: number): void {
    this.#literal = literalsByFirstByte.get(byte) ?? '';
    this.#literalOffset = 1;
    if (this.#literal === '') this.#fail(byte, 'looking for beginning of value');
    else this.#state = inLiteral;
  }

  #stepLiteral(byte: number): void {
    const expected = this.#literal[this.#literalOffset] ?? '';
    if (byte !== expected.charCodeAt(0)) this.#fail(byte, `in literal ${this.#literal} (expecting '${expected}')`);
    else if (++this.#literalOffset === this.#literal.length) this.#state = afterValue;
  }

  #stepNumber(byte: number): void {
    const digit = isDigit(byte);
    switch (this.#state) {
      case afterMinus:
        if (!digit) this.#fail(byte, 'in numeric literal');
        else this.#state = byte === zero ? afterZero : inDigits;
        break;
      case afterPoint:
        if (!digit) this.#fail(byte, 'after decimal point in numeric literal');
        else this.#state = inFraction;
        break;
      case afterE:
      case afterESign:
        if (this.#state === afterE && (byte === plus || byte === minus)) this.#state = afterESign;
        else if (!digit) this.#fail(byte, 'in exponent of numeric literal');
        else this.#state = inExponent;
        break;
      default:
        // `afterZero`, `inDigits`, `inFraction` or `inExponent`: the number may end here. No digit follows a leading 0.
        if (digit && this.#state !== afterZero) return;
        if (byte === point && (this.#state === afterZero || this.#state === inDigits)) this.#state = afterPoint;
        else if ((byte === ascii('e') || byte === ascii('E')) && this.#state !== inExponent) this.#state = afterE;
        else this.#endValue(byte);
    }
  }

  #fail(byte: number, context: string): void {
    this.#reason = `invalid character ${quoteGoByte(byte)} ${context}`;
  }
}

function isSpace(byte: number): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
}

function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
}

function isHex(byte: number): boolean {
  return isDigit(byte) || (byte >= 0x61 && byte <= 0x66) || (byte >= 0x41 && byte <= 0x46);
}
