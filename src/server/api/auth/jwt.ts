/**
 * Issues and verifies JSON Web Tokens. They carry etcd's claims, so tokens from etcd or an external issuer with the
 * same keys are accepted. The signing algorithm comes from the member's configuration, never from the token.
 *
 * The claims are `username`, `revision` (the auth revision at issue), `exp` (in seconds), `since` (the auth revision at
 * which the user's password was set) and `by` (a fingerprint of the cluster's token key, a random secret that is
 * created when authentication is enabled).
 *
 * As in etcd, a token older than the last auth change is rejected. A token that this cluster issued, as `by` shows,
 * survives such changes unless the user's password is set or authentication is enabled again.
 */
import { constants, createHmac, type KeyObject, sign, timingSafeEqual, verify } from 'node:crypto';
import { promisify } from 'node:util';
import type { AuthStore } from '../../../core/state/auth/store.ts';
import type { Caller } from '../../../core/store/commands/caller.ts';
import type { AuthSettings, User } from '../../../core/store/records/auth-record.ts';
import type { SignMethod } from '../../config/auth-token.ts';
import { rpcError } from '../wire/errors.ts';

export interface JwtKeys {
  readonly signMethod: SignMethod;
  /** Undefined if this member only verifies tokens. */
  readonly signing: KeyObject | undefined;
  readonly verifying: KeyObject;
  readonly ttlMs: number;
}

interface VerifiedClaims {
  readonly username: string;
  readonly revision: number;
  readonly since: number;
  readonly by: unknown;
  /** The token's validity period. */
  readonly fromMs: number;
  readonly toMs: number;
}

const verifiedMax = 10_000;
const signInThread = promisify(sign);

export class Jwt {
  readonly #keys: JwtKeys;
  readonly #nowMs: () => number;
  /** Keyed by token, oldest first. */
  readonly #verified = new Map<string, VerifiedClaims>();
  /**
   * Tokens that expire at `#exp`, keyed by their signed text. A user that logs in twice in one second gets the same
   * token.
   */
  readonly #issued = new Map<string, Promise<string>>();
  #exp = 0;
  #lastSigning = Promise.resolve('');
  #tokenKey: Uint8Array | undefined;
  #keyFingerprint = '';

  constructor(keys: JwtKeys, nowMs: () => number = Date.now) {
    this.#keys = keys;
    this.#nowMs = nowMs;
  }

  /**
   * Signs tokens in the thread pool, because RSA takes a millisecond or more, and one at a time, because the same
   * threads write the log.
   */
  async issue({ revision, tokenKey }: AuthSettings, { name, since }: User): Promise<string> {
    if (this.#keys.signing === undefined) throw rpcError('tokenNotSigned');
    const exp = Math.floor((this.#nowMs() + this.#keys.ttlMs) / 1_000);
    const claims = { username: name, revision, exp, since, by: this.#fingerprint(tokenKey) };
    const text = [{ alg: this.#keys.signMethod, typ: 'JWT' }, claims].map(encode).join('.');
    if (exp !== this.#exp) this.#issued.clear();
    this.#exp = exp;
    let token = this.#issued.get(text);
    if (token === undefined) {
      const make = async () => `${text}.${(await createSignature(this.#keys, text)).toString('base64url')}`;
      token = this.#lastSigning.then(make, make);
      this.#lastSigning = token;
      this.#issued.set(text, token);
    }
    return await token;
  }

  /**
   * Returns the token's user, or undefined if the token has a bad signature or is not valid now. Another issuer's token
   * for an unknown user gives `permissionDenied`.
   */
  read(users: Pick<AuthStore, 'settings' | 'user'>, token: string): Caller | 'permissionDenied' | undefined {
    let claims = this.#verified.get(token);
    if (claims === undefined) {
      claims = this.#verify(token);
      if (claims === undefined) return undefined;
      if (this.#verified.size >= verifiedMax) this.#verified.delete(this.#verified.keys().next().value as string);
      this.#verified.set(token, claims);
    }
    const nowMs = this.#nowMs();
    if (nowMs < claims.fromMs || nowMs >= claims.toMs) return undefined;
    const { username: name, revision, since, by } = claims;
    // This cluster has issued the token. The authorizer rejects it later if `since` shows an old password.
    if (by === this.#fingerprint(users.settings.tokenKey)) return { user: name, since };
    // Another issuer's token does not tell which password it is for, so any later auth change invalidates it.
    const user = users.user(name);
    if (user === undefined) return 'permissionDenied';
    return revision < users.settings.revision ? undefined : { user: name, since: user.since };
  }

  /** Identifies the key without revealing it. */
  #fingerprint(tokenKey: Uint8Array): string {
    if (tokenKey !== this.#tokenKey) {
      this.#keyFingerprint = createHmac('sha256', tokenKey).update('by').digest('base64url').slice(0, 11);
    }
    this.#tokenKey = tokenKey;
    return this.#keyFingerprint;
  }

  #verify(token: string): VerifiedClaims | undefined {
    const [, text = '', header = '', body = '', signature = ''] = /^(([\w-]+)\.([\w-]+))\.([\w-]+)$/.exec(token) ?? [];
    if (decode(header)['alg'] !== this.#keys.signMethod) return undefined;
    if (!verifySignature(this.#keys, text, Buffer.from(signature, 'base64url'))) return undefined;
    const { username, revision, since, by, exp = Number.POSITIVE_INFINITY, nbf = 0 } = decode(body);
    // The empty name is reserved for the member itself.
    if (typeof username !== 'string' || username === '' || typeof revision !== 'number') return undefined;
    if (typeof exp !== 'number' || typeof nbf !== 'number') return undefined;
    // Another issuer's token has no `since`. `read` does not use the resulting NaN.
    return { username, revision, since: Number(since), by, fromMs: nbf * 1_000, toMs: exp * 1_000 };
  }
}

/** Rejects if the key is too short for the method. */
export async function createSignature({ signMethod, signing }: JwtKeys, text: string): Promise<Buffer> {
  const key = signing as KeyObject;
  if (signMethod.startsWith('HS')) return computeHmac(signMethod, key, text);
  const options = { key, ...signOptions(signMethod), saltLength: constants.RSA_PSS_SALTLEN_DIGEST };
  return await signInThread(hashAlgorithm(signMethod), Buffer.from(text), options);
}

function verifySignature({ signMethod, verifying: key }: JwtKeys, text: string, signature: Buffer): boolean {
  if (!signMethod.startsWith('HS')) {
    return verify(hashAlgorithm(signMethod), Buffer.from(text), { key, ...signOptions(signMethod) }, signature);
  }
  const expected = computeHmac(signMethod, key, text);
  return expected.length === signature.length && timingSafeEqual(expected, signature);
}

function computeHmac(signMethod: SignMethod, key: KeyObject, text: string): Buffer {
  const algorithm = hashAlgorithm(signMethod) as string;
  return createHmac(algorithm, key).update(text).digest();
}

/** Returns null for EdDSA, which has a built-in hash. */
function hashAlgorithm(signMethod: SignMethod): string | null {
  return signMethod === 'EdDSA' ? null : `sha${signMethod.slice(2)}`;
}

function signOptions(signMethod: SignMethod): object {
  if (signMethod.startsWith('ES')) return { dsaEncoding: 'ieee-p1363' };
  return signMethod.startsWith('PS') ? { padding: constants.RSA_PKCS1_PSS_PADDING } : {};
}

function encode(part: object): string {
  return Buffer.from(JSON.stringify(part)).toString('base64url');
}

/** Returns an empty object for a malformed part. */
function decode(part: string): Readonly<Record<string, unknown>> {
  try {
    return (JSON.parse(Buffer.from(part, 'base64url').toString()) ?? {}) as Record<string, unknown>;
  } catch {
    return {};
  }
}
