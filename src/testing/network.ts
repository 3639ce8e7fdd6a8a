/**
 * The simulated network: one ordered link with a small delay for each direction between two processes. As with TCP,
 * messages on a cut link are queued and arrive after it is healed, unless the connection is lost by then.
 */
import { Prng } from '../base/prng.ts';
import type { Host } from './host.ts';
import type { Timeline } from './timeline.ts';

/** Bounds of the random one-way latency of a message. */
const delayMsMin = 0.2;
const delayMsMax = 0.6;
/** Maximum delay until waiting messages are sent again after a link is healed. */
const retransmitMsMax = 50;

export class Link {
  readonly #timeline: Timeline;
  readonly #prng: Prng;
  /** The virtual time at which the last message sent arrives. Later messages must arrive after it. */
  #lastArrivalMs = 0;
  #cut = false;
  #extraDelayMs = 0;
  readonly #queued: (() => void)[] = [];

  constructor(timeline: Timeline, prng: Prng) {
    this.#timeline = timeline;
    this.#prng = prng;
  }

  get isCut(): boolean {
    return this.#cut;
  }

  /** Runs `deliver` later, after everything that was sent before. */
  transmit(deliver: () => void): void {
    if (this.#cut) this.#queued.push(deliver);
    else this.#send(this.#extraDelayMs + delayMsMin + (delayMsMax - delayMsMin) * this.#prng.unit(), deliver);
  }

  /** Sets an additional delay for everything, until it is changed or the link is healed. */
  slow(byMs: number): void {
    this.#extraDelayMs = byMs;
  }

  cut(): void {
    this.#cut = true;
  }

  heal(): void {
    this.#extraDelayMs = 0;
    if (!this.#cut) return;
    this.#cut = false;
    const queued = this.#queued.splice(0);
    if (queued.length === 0) return;
    const retransmitMs = this.#prng.unit() * retransmitMsMax;
    for (const deliver of queued) this.#send(retransmitMs, deliver);
  }

  #send(delayMs: number, deliver: () => void): void {
    this.#lastArrivalMs = Math.max(this.#timeline.nowMs + delayMs, this.#lastArrivalMs + 0.001);
    this.#timeline.at(this.#lastArrivalMs, () => {
      if (this.#cut) this.#queued.push(deliver);
      else deliver();
    });
  }
}

export class Network {
  readonly #timeline: Timeline;
  readonly #seed: bigint;
  readonly #links = new Map<Host, Map<Host, Link>>();

  constructor(timeline: Timeline, seed: bigint) {
    this.#timeline = timeline;
    this.#seed = seed;
  }

  /** The link in one direction. */
  link(from: Host, to: Host): Link {
    let links = this.#links.get(from);
    if (links === undefined) {
      links = new Map();
      this.#links.set(from, links);
    }
    let link = links.get(to);
    if (link === undefined) {
      link = new Link(this.#timeline, new Prng(this.#seed, `link ${from.name}>${to.name}`));
      links.set(to, link);
    }
    return link;
  }

  heal(): void {
    for (const links of this.#links.values()) for (const link of links.values()) link.heal();
  }
}
