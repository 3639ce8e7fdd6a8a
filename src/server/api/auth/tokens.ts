/**
 * Simple tokens. Unlike etcd's they are signed instead of stored, so a login needs no log entry and a token survives a
 * restart. A token expires one TTL after it was issued or last used. A new password, or enabling authentication again,
 * invalidates it at once. To detect a new password, the token carries `since`: the auth revision at which the password
 * was set.
 *
 *     base64url of   issue time, s u48 · since u48 · id, 12 bytes · HMAC-SHA-256 of the rest and the cluster id · name
 *
 * The id begins with the low 32 bits of the issuer's member ID, so that others can convert its time to their clocks.
 * The rest is random.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { compareBytes, emptyBytes } from '../../../base/bytes.ts';
import type { Caller } from '../../../core/store/commands/caller.ts';
import type { AuthSettings, User } from '../../../core/store/records/auth-record.ts';
import { TokenActivity, tokenIdBytes } from './token-activity.ts';

const idOffset = 12;
const headerBytes = idOffset + tokenIdBytes;
const nameOffset = headerBytes + 32;
const verifiedMax = 10_000;
/** A token is moved to the end of the cache at most this often. */
const reorderIntervalMs = 1_000;

interface VerifiedToken {
  readonly id: string;
  readonly caller: Caller;
  /** Issue time, or last use on this member. */
  usedMs: number;
  /** When it was last moved to the end of the cache. */
  cachedMs: number;
}

export interface Issuers {
  readonly self: bigint;
  /** Our clock minus that of each other member. */
  clockOffsetsMs(): ReadonlyMap<bigint, number>;
}

const noIssuers: Issuers = { self: 0n, clockOffsetsMs: () => new Map() };

function issuerTag(member: bigint): number {
  return Number(BigInt.asUintN(32, member));
}

export class Tokens {
  readonly activity: TokenActivity;
  readonly #clusterId: Buffer;
  readonly #ttlMs: number;
  readonly #issuers: Issuers;
  readonly #nowMs: () => number;
  /** By token, least recently used first. */
  readonly #verified = new Map<string, VerifiedToken>();
  /** The key that signed the tokens in `#verified`. */
  #key: Uint8Array = emptyBytes;

  constructor(clusterId: bigint, ttlMs: number, nowMs: () => number = () => Date.now(), issuers: Issuers = noIssuers) {
    this.#issuers = issuers;
    this.#clusterId = Buffer.alloc(8);
    this.#clusterId.writeBigUInt64BE(clusterId);
    this.#ttlMs = ttlMs;
    this.#nowMs = nowMs;
    this.activity = new TokenActivity(ttlMs, nowMs);
  }

  issue({ tokenKey }: AuthSettings, { name, since }: User): string {
    const header = Buffer.alloc(headerBytes);
    // Rounded up, so that the token lasts at least its TTL.
    header.writeUIntBE(Math.ceil(this.#nowMs() / 1_000), 0, 6);
    header.writeUIntBE(since, 6, 6);
    randomBytes(tokenIdBytes).copy(header, idOffset);
    header.writeUInt32BE(issuerTag(this.#issuers.self), idOffset);
    const text = Buffer.from(name, 'utf8');
    return Buffer.concat([header, this.#sign(tokenKey, header, text), text]).toString('base64url');
  }

  /**
   * Returns the user and restarts the TTL; undefined if forged or expired. `Authorizer` checks that the password is
   * still current.
   */
  read({ tokenKey }: AuthSettings, token: string): Caller | undefined {
    return this.#use(tokenKey, token)?.caller;
  }

  /** Restarts the TTL for a request on an open stream. An expired token stays expired. */
  refresh({ tokenKey }: AuthSettings, token: string): void {
    const verified = this.#use(tokenKey, token);
    if (verified !== undefined) this.activity.record(verified.id, verified.usedMs);
  }

  #use(key: Uint8Array, token: string): VerifiedToken | undefined {
    // Anybody could sign with an empty key.
    if (key.length === 0) return undefined;
    // Compare the bytes too, because installing a snapshot replaces the key object even if the key is unchanged.
    if (this.#key !== key && compareBytes(this.#key, key) !== 0) this.#verified.clear();
    this.#key = key;
    const verified = this.#verified.get(token) ?? this.#verify(token);
    if (verified === undefined) return undefined;
    const nowMs = this.#nowMs();
    if (nowMs - verified.usedMs > this.#ttlMs && !this.activity.isActive(verified.id)) return undefined;
    verified.usedMs = nowMs;
    if (nowMs - verified.cachedMs >= reorderIntervalMs) this.#cache(token, verified);
    return verified;
  }

  #verify(token: string): VerifiedToken | undefined {
    const bytes = Buffer.from(token, 'base64url');
    if (bytes.length <= nameOffset) return undefined;
    const [header, name] = [bytes.subarray(0, headerBytes), bytes.subarray(nameOffset)];
    if (!timingSafeEqual(bytes.subarray(headerBytes, nameOffset), this.#sign(this.#key, header, name))) {
      return undefined;
    }
    const tag = header.readUInt32BE(idOffset);
    const [, offsetMs = 0] = [...this.#issuers.clockOffsetsMs()].find(([member]) => issuerTag(member) === tag) ?? [];
    return {
      id: header.toString('latin1', idOffset),
      caller: { user: name.toString('utf8'), since: header.readUIntBE(6, 6) },
      usedMs: header.readUIntBE(0, 6) * 1_000 + offsetMs,
      cachedMs: Number.NEGATIVE_INFINITY,
    };
  }

  #cache(token: string, verified: VerifiedToken): void {
    verified.cachedMs = verified.usedMs;
    this.#verified.delete(token);
    if (this.#verified.size >= verifiedMax) this.#verified.delete(this.#verified.keys().next().value as string);
    this.#verified.set(token, verified);
  }

  #sign(key: Uint8Array, header: Uint8Array, name: Uint8Array): Buffer {
    return createHmac('sha256', key).update(this.#clusterId).update(header).update(name).digest();
  }
}
