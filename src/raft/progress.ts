/**
 * A leader's record of one follower, and how to feed it (after etcd's raft/tracker/progress.go):
 * `probe`: one append at a time until the logs match; `replicate`: a window of unanswered appends; `snapshot`: our log lacks entries that
 * it needs, so it needs an image.
 * Sends nothing itself. Invariants: R9 (match only grows within a leader's term; next > match).
 */
import { assert } from '../base/assert.ts';
import { appendBytesInFlightMax, appendsInFlightMax } from '../base/limits.ts';
import type { Index } from '../store/entry.ts';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/**
 * Stages of a snapshot stream: `wanted` (requested from the node), `underWay` (the node streams), `settling` (ended: a pause, in which the
 * follower installs the image, or before a retry after a failure).
 */
export type StreamState = 'none' | 'wanted' | 'underWay' | 'settling';

interface InFlight {
  readonly index: Index;
  readonly bytes: number;
}

export class Progress {
  #match: Index = 0;
  #next: Index;
  #state: ProgressState = 'probe';
  #inFlight: InFlight[] = [];
  #inFlightBytes = 0;

  /** A probe is unanswered: send nothing more until a reply comes, or a heartbeat's reply shows that it was lost. */
  paused = false;
  /** It has answered in our term. */
  heard = false;
  /** Ticks since its last message in our term, or since we lead. */
  silentTicks = 0;
  /** It was silent for longer than a reconnect takes, so it may have restarted. */
  wasAway = false;
  /** Heartbeat intervals that passed with something unanswered. */
  stalledIntervals = 0;
  /** The follower's commit index once all sent messages arrive. */
  sentCommit: Index = 0;
  /** Last entry whose commit the follower's own clients wait for. */
  awaited: Index = 0;
  /** The newest round that a heartbeat has told it. */
  sentRound = 0;
  /** The last commit, and the last round, had their quorum without it. */
  lateWithEntries = false;
  lateWithRound = false;
  /** Ticks for which it still counts as having callers. */
  callerTicks = 0;
  stream: StreamState = 'none';
  /** Remaining ticks in `settling`. */
  settleTicks = 0;
  /** Index of the last image streamed to it; 0 if the stream failed. */
  imageIndex: Index = 0;
  /** It reported a lost image: its log is good, but it applies nothing until it gets an image. */
  needsImage = false;
  /** It is slow, and would not be a much faster leader than this member. */
  isSlow = false;

  constructor(next: Index) {
    this.#next = next;
  }

  get match(): Index {
    return this.#match;
  }
  get next(): Index {
    return this.#next;
  }
  get state(): ProgressState {
    return this.#state;
  }
  get inFlight(): number {
    return this.#inFlight.length;
  }
  /** The window is full: the next append waits for a reply. */
  get full(): boolean {
    return this.#inFlight.length >= appendsInFlightMax || this.#inFlightBytes >= appendBytesInFlightMax;
  }
  /** Whether a message to the follower is unanswered. */
  get unanswered(): boolean {
    return this.#state === 'probe' ? this.paused : this.#state === 'replicate' && this.#match < this.#next - 1;
  }

  /** Records an append with entries up to `lastIndex`. */
  sent(lastIndex: Index, bytes: number): void {
    if (this.#state === 'probe') {
      this.paused = true;
      return;
    }
    assert(this.#state === 'replicate', 'nothing is appended while an image is on its way');
    assert(lastIndex >= this.#next, 'R9: sent backwards');
    this.#next = lastIndex + 1;
    this.#inFlight.push({ index: lastIndex, bytes });
    this.#inFlightBytes += bytes;
  }

  /** Records that the follower has everything up to `index`. Returns false for a late or repeated reply, which never lowers `match`. */
  acknowledged(index: Index): boolean {
    let freed = 0;
    while (freed < this.#inFlight.length && (this.#inFlight[freed] as InFlight).index <= index) {
      this.#inFlightBytes -= (this.#inFlight[freed] as InFlight).bytes;
      freed++;
    }
    if (freed > 0) this.#inFlight.splice(0, freed);
    if (index <= this.#match) return false;
    this.#match = index;
    this.#next = Math.max(this.#next, index + 1);
    this.stalledIntervals = 0;
    return true;
  }

  /**
   * The follower lacks our entry `refused`. `retryAt` is where the logs may match. Returns false for a late reply: about an entry it has
   * acknowledged, or not about the current probe.
   */
  rejected(refused: Index, retryAt: Index): boolean {
    if (this.#state === 'snapshot' || refused <= this.#match || refused >= this.#next) return false;
    if (this.#state === 'probe' && refused !== this.#next - 1) return false;
    this.becomeProbe(Math.min(refused, retryAt));
    return true;
  }

  /** Returns to one append at a time, from `next` or just above `match`. */
  becomeProbe(next: Index): void {
    this.#state = 'probe';
    this.#next = Math.max(next, this.#match + 1);
    this.paused = false;
    this.stalledIntervals = 0;
    this.#clearWindow();
  }

  /** The logs match up to `match`: later appends do not wait for replies. */
  becomeReplicate(): void {
    this.#state = 'replicate';
    this.#next = this.#match + 1;
    this.paused = false;
    this.stalledIntervals = 0;
    this.#clearWindow();
  }

  /** Our log lacks entries that the follower needs. */
  becomeSnapshot(): void {
    this.#state = 'snapshot';
    this.#next = this.#match + 1;
    this.paused = false;
    this.#clearWindow();
    this.wantImage();
  }

  /** Requests a snapshot stream, unless one is at any stage. */
  wantImage(): void {
    if (this.stream === 'none') this.stream = 'wanted';
  }

  /** The follower no longer needs an image. */
  imageArrived(): void {
    if (this.stream === 'wanted' || this.stream === 'settling') this.stream = 'none';
  }

  /** The stream ended. For `ticks` nothing else is tried, as its result may take that long. */
  streamEnded(imageIndex: Index, ticks: number): void {
    this.stream = 'settling';
    this.imageIndex = imageIndex;
    this.settleTicks = ticks;
  }

  /** Counts a tick of `settling`; at its end a probe finds the follower's position. */
  tickStream(): void {
    if (this.stream !== 'settling' || --this.settleTicks > 0) return;
    this.stream = 'none';
    if (this.#state === 'snapshot') this.becomeProbe(this.imageIndex + 1);
    else if (this.needsImage) this.wantImage();
  }

  #clearWindow(): void {
    this.#inFlight = [];
    this.#inFlightBytes = 0;
  }
}
