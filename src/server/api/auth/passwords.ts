/** Hashes and checks passwords with bcrypt, so hashes migrate to and from etcd. Never stores a plain password. */
import { createHmac, randomBytes } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { authLimits } from '../../../core/state/auth/store.ts';
import { rpcError } from '../wire/errors.ts';
import { BcryptThreads } from './bcrypt-threads.ts';
import { PasswordQueue, type PasswordSource } from './password-queue.ts';

/** bcrypt ignores further bytes. */
const passwordBytesMax = 72;
/** The lifetime and the maximum number of cached successful checks. */
const cacheTtlMs = 300_000;
const cacheSizeMax = 10_000;
/** Each thread has a JavaScript heap of its own. */
const threadsMax = 8;

export class Passwords {
  readonly #cost: number;
  readonly #key = randomBytes(32);
  readonly #threads = new BcryptThreads();
  readonly #queue = new PasswordQueue(Math.min(availableParallelism(), threadsMax));
  /**
   * Checks in flight, by an HMAC of the credentials. A check outlives its RPC, so a client that retries after a timeout
   * keeps its position in the queue.
   */
  readonly #pending = new Map<string, Promise<boolean>>();
  /** When checks succeeded, by the same HMAC. */
  readonly #verifiedMs = new Map<string, number>();

  /** `cost` is the bcrypt cost factor, from 4 to 31. */
  constructor(cost: number) {
    this.#cost = cost;
  }

  async hash(password: string, source: PasswordSource): Promise<Uint8Array> {
    if (!isValidPassword(password)) throw rpcError('badPassword');
    return Buffer.from(String(await this.#queue.run(source, () => this.#threads.run({ password, cost: this.#cost }))));
  }

  /** Whether the password matches the hash. Nothing matches an empty hash. */
  async matches(hash: Uint8Array, password: string, source: PasswordSource): Promise<boolean> {
    if (!isValidPassword(password) || source.user.length > authLimits.nameBytesMax) return false;
    const text = Buffer.from(hash).toString('latin1');
    // All unknown users have the empty hash. Without the name they would share one pending check, whose timing would
    // reveal that they do not exist.
    const digest = createHmac('sha256', this.#key)
      .update(JSON.stringify([source.user, text, password]))
      .digest('base64');
    if (performance.now() - (this.#verifiedMs.get(digest) ?? Number.NEGATIVE_INFINITY) < cacheTtlMs) return true;
    let check = this.#pending.get(digest);
    if (check === undefined) {
      check = this.#queue.run(source, () => this.#compare(text, password)).finally(() => this.#pending.delete(digest));
      this.#pending.set(digest, check);
    }
    if (!(await check)) return false;
    this.#verifiedMs.delete(digest);
    if (this.#verifiedMs.size >= cacheSizeMax) this.#verifiedMs.delete(this.#verifiedMs.keys().next().value as string);
    this.#verifiedMs.set(digest, performance.now());
    return true;
  }

  async #compare(hash: string, password: string): Promise<boolean> {
    // Hashing takes as long as comparing, so the latency does not reveal which users exist.
    return (await this.#threads.run(hash === '' ? { password, cost: this.#cost } : { password, hash })) === true;
  }
}

function isValidPassword(password: string): boolean {
  return Buffer.byteLength(password) <= passwordBytesMax && !password.includes('\0');
}
