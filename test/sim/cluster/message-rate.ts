/**
 * Detects message storms (V6). A burst after a stall is allowed, but a request-and-reject loop lasts for several ticks.
 */
import { appendBytesMax } from '../../../src/base/limits.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import type { Noise } from '../fault-plan/fault-plan.ts';
import { Violation } from '../violation.ts';

/** A member normally sends a few messages per turn, and runs about one turn per input. */
const messagesPerTickMax = 250;
const excessiveTicksMax = 4;

export class MessageRateCheck {
  readonly #countsAppends: boolean;
  /** The total number of pre-vote requests sent. */
  preVotes = 0;
  #sinceTick = 0;
  #excessiveTicks = 0;

  /**
   * Appends count only if they have the production size, or if links are ordered and lossless. Otherwise hundreds of
   * small appends can be rejected and resent, for example while a new member catches up. Such a burst ends by itself
   * after a few ticks.
   */
  constructor(noise: Noise) {
    this.#countsAppends = (noise.inOrder && noise.loss === 0) || noise.appendBytesMax >= appendBytesMax;
  }

  sent({ type }: PeerMessage): void {
    if (type === 'preVote') this.preVotes++;
    if (this.#countsAppends || (type !== 'append' && type !== 'appendReply')) this.#sinceTick++;
  }

  /** Throws if the rate has been excessive for too many consecutive ticks. */
  onTick(name: string): void {
    this.#excessiveTicks = this.#sinceTick < messagesPerTickMax ? 0 : this.#excessiveTicks + 1;
    this.#sinceTick = 0;
    if (this.#excessiveTicks >= excessiveTicksMax) {
      throw new Violation(
        'V6',
        `${name} sent ${messagesPerTickMax} or more messages in each of ${excessiveTicksMax} ticks`,
      );
    }
  }
}
