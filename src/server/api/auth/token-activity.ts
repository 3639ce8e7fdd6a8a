/**
 * When simple tokens were last used on a stream, on any member. Members exchange this table so that a client can move
 * its keep-alive stream to another member without logging in again (docs/decisions/0048). It holds token ids, from
 * which no token can be derived. A second table of this kind has the times at which tokens were signed out.
 *
 *     encoded, for each token:   id, 12 bytes · time since the last use, ms u48
 */
import { asBuffer } from '../../../base/bytes.ts';

export const tokenIdBytes = 12;
const recordBytes = tokenIdBytes + 6;
/** Further tokens stay valid only on the member where they are used. */
const tokensMax = 10_000;

export class TokenActivity {
  readonly #ttlMs: number;
  readonly #nowMs: () => number;
  /** By token id, in Latin-1. */
  readonly #usedMs = new Map<string, number>();

  constructor(ttlMs: number, nowMs: () => number) {
    this.#ttlMs = ttlMs;
    this.#nowMs = nowMs;
  }

  record(id: string, usedMs: number): void {
    const knownMs = this.#usedMs.get(id);
    if (knownMs === undefined ? this.#usedMs.size < tokensMax : knownMs < usedMs) this.#usedMs.set(id, usedMs);
  }

  recordNow(id: string): void {
    this.record(id, this.#nowMs());
  }

  get isEmpty(): boolean {
    return this.#usedMs.size === 0;
  }

  isActive(id: string): boolean {
    return this.#nowMs() - (this.#usedMs.get(id) ?? Number.NEGATIVE_INFINITY) <= this.#ttlMs;
  }

  dropExpired(): void {
    const oldestMs = this.#nowMs() - this.#ttlMs;
    for (const [id, usedMs] of this.#usedMs) if (usedMs < oldestMs) this.#usedMs.delete(id);
  }

  /** Times are relative, because the clocks of members may differ. */
  encode(): Uint8Array {
    this.dropExpired();
    const nowMs = this.#nowMs();
    const bytes = Buffer.alloc(this.#usedMs.size * recordBytes);
    let offset = 0;
    for (const [id, usedMs] of this.#usedMs) {
      bytes.write(id, offset, 'latin1');
      offset = bytes.writeUIntBE(Math.max(0, nowMs - usedMs), offset + tokenIdBytes, 6);
    }
    return bytes;
  }

  /**
   * Merges another member's table. Its times are ages, which are subtracted from the time at which the request was
   * sent. Network delay thus makes a use look older, and passing a record around never extends a token.
   */
  async merge(request: () => Promise<Uint8Array>): Promise<void> {
    const requestedMs = this.#nowMs();
    const bytes = asBuffer(await request());
    for (let offset = 0; offset + recordBytes <= bytes.length; offset += recordBytes) {
      this.record(
        bytes.toString('latin1', offset, offset + tokenIdBytes),
        requestedMs - bytes.readUIntBE(offset + tokenIdBytes, 6),
      );
    }
  }
}
