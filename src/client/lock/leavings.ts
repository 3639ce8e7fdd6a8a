/**
 * Deletes the keys that candidates leave behind: those of cancelled waits, and of locks and terms that are over. Retries in the background
 * until the key is gone, or the session, whose end deletes it. If the request that creates the key was not answered, the key may still
 * appear; its place is then checked for a while.
 */
import { sleep } from '../clock.ts';
import type { Core } from '../core.ts';
import { LeaseError } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { leaveTxn } from './queue-wire.ts';
import type { SessionUse } from './session.ts';

/** A key to delete. */
export interface Leaving {
  readonly key: Uint8Array;
  /** Create revision of the key; undefined if it may not exist. */
  readonly token: bigint | undefined;
  /** An unanswered attempt to create the key may still arrive. */
  readonly unsettled: boolean;
  /** Released when the key is gone, or left to the session's end. */
  readonly use: SessionUse;
}

const pauseMsMin = 100;
const pauseMsMax = 5_000;
/** Pauses between checks for a late key: 1 s, 2 s and so on, 17 minutes in all. */
const latecomerMs = 1_000;
const latecomerLooks = 10;
/** The same for a key that nobody renews, half a minute in all: one that comes later ends by its TTL. */
const strayLooks = 5;

export class Leavings {
  readonly #core: Core;

  constructor(core: Core) {
    this.#core = core;
  }

  /**
   * Resolves when the key is gone; false if it had been deleted already. If the first attempt fails, rejects and continues in the
   * background.
   */
  async leave(leaving: Leaving, settings: CallSettings = {}): Promise<boolean> {
    try {
      const found = await this.#delete(leaving, settings);
      await this.#done(leaving, settings);
      return found;
    } catch (error) {
      void this.#insist(leaving, error);
      throw error;
    }
  }

  /** Like `leave`, entirely in the background. */
  leaveSoon(leaving: Leaving): void {
    void this.leave(leaving).catch(() => {});
  }

  /** Deletes a key that an unanswered request may have made with a lease of its own, or may still make. In the background. */
  leaveStray(key: Uint8Array): void {
    void this.#lookForStray(key);
  }

  async #lookForStray(key: Uint8Array): Promise<void> {
    const { clock, closed } = this.#core;
    for (let look = 0; !closed.aborted; look++) {
      await this.#delete({ key, token: undefined }, {}).catch(() => {});
      if (look === strayLooks) return;
      await sleep(clock, latecomerMs * 2 ** look, closed, 'background');
    }
  }

  async #delete({ key, token }: Pick<Leaving, 'key' | 'token'>, settings: CallSettings): Promise<boolean> {
    let inDoubt = false;
    const onAttempt = (isRepeated: boolean): void => {
      inDoubt = isRepeated;
    };
    const plan = { kind: 'repeatable', onAttempt } as const;
    const answer = await this.#core.calls.call('txn', leaveTxn(key, token), plan, settings);
    // A retry finds no key if an earlier, unanswered attempt has deleted it.
    return inDoubt || (answer.responses[0]?.responseDeleteRange?.deleted ?? 0n) > 0n;
  }

  /** Retries while the session lives. If refused for good, leaves the key to the session's end. */
  async #insist(leaving: Leaving, failure: unknown): Promise<void> {
    const { clock, closed } = this.#core;
    const { session } = leaving.use;
    for (let attempt = 0; isPassing(failure) && session.held() && !closed.aborted; attempt++) {
      const pauseMs = Math.min(pauseMsMax, pauseMsMin * 2 ** attempt) * (0.5 + clock.random());
      await sleep(clock, pauseMs, session.signal);
      try {
        await this.#delete(leaving, { signal: session.signal });
        break;
      } catch (error) {
        failure = error;
      }
    }
    await this.#done(leaving, {});
  }

  async #done(leaving: Leaving, settings: CallSettings): Promise<void> {
    if (leaving.unsettled) void this.#lookAfter(leaving);
    await leaving.use.giveBack(settings);
  }

  async #lookAfter(leaving: Leaving): Promise<void> {
    const { clock } = this.#core;
    const { session } = leaving.use;
    for (let look = 0; look < latecomerLooks; look++) {
      await sleep(clock, latecomerMs * 2 ** look, session.signal);
      if (!session.held()) return;
      // A late key has another create revision.
      await this.#delete({ ...leaving, token: undefined }, { signal: session.signal }).catch(() => {});
    }
  }
}

/** Whether to retry: yes also for calls whose result is unknown, or that the caller's own timeout or signal cut short. */
function isPassing(failure: unknown): boolean {
  if (!(failure instanceof LeaseError) || failure.code === 'closed') return false;
  return failure.retryable || failure.mayHaveApplied || failure.code === 'cancelled';
}
