/**
 * Puts and deletes the key of one registration under a session. The session outlives the registration, and may put the
 * same key again, so the lease does not identify the owner. Each delete therefore compares the mod revision, and cannot
 * remove a later write however late it arrives.
 */
import { backoffMs } from '../backoff.ts';
import type { ClientContext } from '../context.ts';
import { wrapError } from '../errors.ts';
import { keyHas } from '../kv/guard.ts';
import type { Lease } from '../lease/lease.ts';
import { repeatInBackground } from '../repeat.ts';
import type { CallSettings } from '../transport/calls.ts';
import { wireKey } from '../values.ts';
import { type ConditionalPut, type ConditionalPutResult, putConditionally } from './conditional-put.ts';

/**
 * The registrations of each session that have begun a put and are not released. Two puts of one value look alike in the
 * cluster.
 */
const openByLease = new WeakMap<Lease, Set<SessionKey>>();

export class SessionKey {
  readonly #context: ClientContext;
  readonly #lease: Lease;
  readonly #open: Set<SessionKey>;
  /** Includes the namespace. Empty before the first put. */
  #key: Uint8Array = new Uint8Array();
  /** The mod revision to delete: that of the last successful put, or 0. */
  #revision = 0n;
  /** A put without a response may have given the key a later revision. */
  #isInDoubt = false;

  constructor(context: ClientContext, lease: Lease) {
    this.#context = context;
    this.#lease = lease;
    this.#open = openByLease.get(lease) ?? new Set();
    openByLease.set(lease, this.#open);
  }

  /** Runs `putConditionally`, and records what it wrote. */
  async put(put: ConditionalPut, settings: CallSettings): Promise<ConditionalPutResult> {
    this.#key = wireKey(put.key, this.#context.namespace);
    this.#open.add(this);
    try {
      const result = await putConditionally(this.#context, put, settings);
      if (result.owned) {
        this.#revision = result.revision;
        this.#isInDoubt = false;
      }
      return result;
    } catch (error) {
      this.#isInDoubt ||= wrapError(error).mayHaveApplied;
      throw error;
    }
  }

  /** Deletes the key. If that fails, retries in the background until the session ends. Never rejects. */
  async release(): Promise<void> {
    this.#open.delete(this);
    if (this.#revision === 0n && !this.#isInDoubt) return;
    // The caller still waits, so a newer revision is not from its next call. An operator may have edited the value.
    if (!(await this.#tryDelete({ acceptsNewer: true }))) void this.#deleteLater();
  }

  async #deleteLater(): Promise<void> {
    await repeatInBackground(this.#context.clock, { signal: this.#lease.signal, backoffMs, failures: 1 }, async () =>
      (await this.#tryDelete({ acceptsNewer: this.#isInDoubt })) ? 'done' : 'failed',
    );
  }

  /**
   * Returns whether nothing is left to delete. `acceptsNewer` also deletes a newer revision that no other registration
   * may have put.
   */
  async #tryDelete({ acceptsNewer }: { readonly acceptsNewer: boolean }): Promise<boolean> {
    try {
      const newer = await this.#deleteRevision();
      if (newer === undefined || !acceptsNewer || this.#handOver(newer)) return true;
      // A registration that begins from now on reads this revision or a later one, and then writes a greater one.
      this.#revision = newer;
      return (await this.#deleteRevision()) === undefined;
    } catch {
      return !this.#lease.held();
    }
  }

  /** Deletes the key if it has `#revision`. Returns its mod revision if it is still attached to the lease. */
  async #deleteRevision(): Promise<bigint | undefined> {
    const lease = this.#lease;
    const key = this.#key;
    if (!lease.held()) return undefined;
    const request = {
      compare: [keyHas(key, 'lease', lease.id), keyHas(key, 'modRevision', this.#revision)],
      success: [{ requestDeleteRange: { key } }],
      failure: [{ requestRange: { key } }],
    };
    const { responses } = await this.#context.calls.call('txn', request, { kind: 'once', isUrgent: true });
    const current = responses[0]?.responseRange?.kvs[0];
    return current?.lease === lease.id && lease.held() ? current.modRevision : undefined;
  }

  /**
   * Leaves this revision to another open registration of the key, which deletes it when it ends. Returns false if there
   * is none.
   */
  #handOver(revision: bigint): boolean {
    const other = [...this.#open].find((each) => Buffer.compare(each.#key, this.#key) === 0);
    if (other === undefined) return false;
    other.#isInDoubt ||= other.#revision < revision;
    return true;
  }
}
