/**
 * Tells a *clone*, a process that runs on a copy of a member's directory, from the restarted member. Both arrive as a
 * second process while the member's earlier boot, the *original*, still has a connection. After a restart that
 * connection is dead. If it keeps answering pings, the two run side by side, and the second is a clone: it lacks what
 * the original has acknowledged since the copy was made (docs/decisions/0069-clones.md).
 *
 * For example, a process first connects at 10 s, and the original still answers a ping that was sent at 14 s. At that
 * process's next attempt, their *overlap* is 4 s.
 * Invariants: S6 (wrong data directories are rejected).
 */
import type { MemberId } from '../../../core/raft/entry.ts';
import type { Channel } from '../channel.ts';
import type { Hello } from './hello.ts';
import { newRejection, type Rejection } from './rejection.ts';
import { hex, isSameBoot } from './validate.ts';

type Boot = Pick<Hello, 'boot' | 'token' | 'earlierTokens'>;

/**
 * A clone is rejected for good after an overlap of this many ping intervals. A shorter one may be a restart on the same
 * directory, where the older process exits when it notices the takeover (`storage/datadir/ownership.ts`).
 */
const overlapPingsMax = 3;
const duplicatesMax = 16;

export class CloneDetector {
  readonly #pingMs: number;
  /** For each member's latest connected boot. Kept after it disconnects. */
  readonly #duplicates = new Map<MemberId, Duplicates>();

  constructor(pingMs: number) {
    this.#pingMs = pingMs;
  }

  /** Makes the boot that has opened this message connection the original, and watches its pongs. */
  onConnected(hello: Hello, channel: Channel): void {
    const known = this.#duplicates.get(hello.member);
    const duplicates = known !== undefined && isSameBoot(known.original, hello) ? known : new Duplicates(hello);
    this.#duplicates.set(hello.member, duplicates);
    // A pong proves that this boot still ran when the ping was sent.
    channel.onRoundTrip = (ms) => {
      duplicates.aliveAtMs = performance.now() - ms;
    };
  }

  /**
   * Records an attempt of a second process. Returns a final rejection if it is a clone, which would otherwise take the
   * member's place at the next restart, with outdated data.
   */
  onSecondProcess(hello: Hello, original: Channel): Rejection | undefined {
    const duplicates = this.#duplicates.get(hello.member);
    // Processes are told apart by their random boot token, which is 0 if none was sent.
    if (duplicates === undefined || hello.token === 0n) return undefined;
    // The original may stop before the next regular ping, so send one now.
    const isFirstAttempt = duplicates.add(hello);
    if (isFirstAttempt) original.ping();
    if (duplicates.overlapMs(hello) < overlapPingsMax * this.#pingMs) return undefined;
    const cause = `member ${hex(hello.member)} runs at ${original.host}, and a second process has a copy of its data directory`;
    return newRejection('staleBoot', `${cause}; delete the copy`);
  }

  /** Whether the process is known to have run beside the original, however briefly. */
  hasOverlapped(hello: Hello): boolean {
    return (this.#duplicates.get(hello.member)?.overlapMs(hello) ?? 0) > 0;
  }

  forget(member: MemberId): void {
    this.#duplicates.delete(member);
  }
}

/** The processes that claimed to be a member while one original was connected. */
class Duplicates {
  readonly original: Boot;
  /** When the last ping that the original answered was sent. */
  aliveAtMs = 0;
  /** By boot token, with the time of the first attempt to connect. */
  readonly #seen = new Map<bigint, { readonly boot: number; readonly sinceMs: number }>();

  constructor(original: Boot) {
    this.original = original;
  }

  /** Returns false if the process is already known. */
  add({ boot, token }: Boot): boolean {
    if (this.#seen.has(token)) return false;
    if (this.#seen.size >= duplicatesMax) this.#seen.clear();
    this.#seen.set(token, { boot, sinceMs: performance.now() });
    return true;
  }

  /** How long the original is known to have run since this process, or an earlier boot of its directory, appeared. */
  overlapMs({ boot, token, earlierTokens = [] }: Boot): number {
    let overlapMs = 0;
    for (const [age, each] of [token, ...earlierTokens].entries()) {
      const seen = this.#seen.get(each);
      if (seen?.boot === boot - age && seen.boot > this.original.boot) {
        overlapMs = Math.max(overlapMs, this.aliveAtMs - seen.sinceMs);
      }
    }
    return overlapMs;
  }
}
