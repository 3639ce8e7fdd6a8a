/**
 * Flow control for bulk messages (`outbox.ts`). An urgent message cannot overtake what has been written to the socket,
 * and on a slow link the kernel and the network buffer seconds of data. Pings therefore follow the bulk data, and their
 * pongs acknowledge it. The window, which limits the unacknowledged bytes, is what the link delivers in one round trip
 * plus `queueDelayMs`.
 */
import { peerPartBytesMin } from '../../base/limits.ts';

/**
 * How long an urgent message waits behind bulk data on a saturated link. If half a round trip is longer, that applies,
 * so that the window can grow. With the default election timeout, it lies between the two thresholds of
 * `core/node/health/slow-leader.ts`: a leader can tell that its link is saturated, and that alone does not make it step
 * down.
 */
const queueDelayMs = 150;
/**
 * The base round trip is measured with this window, and includes the queueing that it causes on a slow link, also for
 * the connections to other members. A larger one would raise the targets of all of them.
 */
const windowBytesMin = peerPartBytesMin;
/** A ping follows this many bytes, or half the window if that is less. One per small append would cost too much CPU. */
const bytesPerPingMax = 32 * 1024;
/** A long base round trip is remeasured after this many times its length: a full window hides that it shrank. */
const roundTripsPerMeasurement = 20;

interface Ping {
  readonly sentMs: number;
  /** The bytes sent before it: in total, and those that were still unacknowledged. */
  readonly sentBytes: number;
  readonly inFlightBytes: number;
}

export class SendWindow {
  #windowBytes = windowBytesMin;
  /** Totals since the connection was opened. */
  #sentBytes = 0;
  #pingedBytes = 0;
  #acknowledgedBytes = 0;
  /** The pings without a pong, oldest first. */
  readonly #pings: Ping[] = [];
  /** The round-trip time without queueing. */
  #baseRoundTripMs = Number.POSITIVE_INFINITY;
  /** When it was last measured with the smallest window, and whether that window applies until it is measured again. */
  #measuredMs = 0;
  #isMeasuring = false;

  #limitBytes(): number {
    return this.#isMeasuring ? windowBytesMin : this.#windowBytes;
  }

  /** How much may be sent now. It is negative if the window is exceeded. */
  get freeBytes(): number {
    return this.#limitBytes() - (this.#sentBytes - this.#acknowledgedBytes);
  }

  /** Whether a ping must be sent. Check it after `recordSent` and `acknowledge`. */
  get needsPing(): boolean {
    return this.#sentBytes - this.#pingedBytes >= Math.min(bytesPerPingMax, this.#limitBytes() / 2);
  }

  recordSent(bytes: number): void {
    this.#sentBytes += bytes;
  }

  recordPing(nowMs: number): void {
    const sentBytes = this.#sentBytes;
    this.#pingedBytes = sentBytes;
    this.#pings.push({ sentMs: nowMs, sentBytes, inFlightBytes: sentBytes - this.#acknowledgedBytes });
  }

  /** Acknowledges all pings up to the one at `sentMs`, because the peer may skip pongs. True if there were any. */
  acknowledge(sentMs: number, nowMs: number): boolean {
    let ping: Ping | undefined;
    while (this.#pings[0] !== undefined && this.#pings[0].sentMs <= sentMs) ping = this.#pings.shift();
    if (ping === undefined) return false;
    this.#acknowledgedBytes = ping.sentBytes;
    this.#updateBaseRoundTrip(ping, nowMs);
    this.#resize(ping.inFlightBytes, nowMs - ping.sentMs);
    return true;
  }

  #updateBaseRoundTrip({ sentMs, inFlightBytes }: Ping, nowMs: number): void {
    const wasSmallestWindow = inFlightBytes <= windowBytesMin + peerPartBytesMin;
    if (wasSmallestWindow) this.#measuredMs = nowMs;
    const baseMs = wasSmallestWindow ? nowMs - sentMs : Math.min(nowMs - sentMs, this.#baseRoundTripMs);
    this.#baseRoundTripMs = baseMs;
    this.#isMeasuring = baseMs > queueDelayMs && nowMs - this.#measuredMs > roundTripsPerMeasurement * baseMs;
  }

  /** Adjusts the window to a link that has delivered `bytes` in `roundTripMs`. */
  #resize(bytes: number, roundTripMs: number): void {
    const targetMs = this.#baseRoundTripMs + Math.max(queueDelayMs, this.#baseRoundTripMs / 2);
    // Growth is limited, because a rate limiter lets a short burst pass at full speed.
    const estimateBytes = Math.floor(bytes * Math.min(2, targetMs / roundTripMs));
    this.#windowBytes = Math.max(estimateBytes, roundTripMs > targetMs ? windowBytesMin : this.#windowBytes);
  }
}
