/**
 * The simulated network between members and clients. Each direction of a link can lose, duplicate, delay, reorder or
 * hold messages, be cut, or deliver late data from a broken connection. It controls only whether and when a message
 * arrives.
 */
import { Prng } from '../../../src/base/prng.ts';
import type { Noise } from '../fault-plan/fault-plan.ts';
import type { Timeline } from './timeline.ts';

/** Overrides the fault plan's background noise. */
export interface LinkQuality {
  readonly loss: number;
  readonly duplicate: number;
  readonly delayMsMax: number;
}

/** One direction between two endpoints. */
export class Link {
  readonly from: number;
  readonly to: number;
  readonly prng: Prng;
  /** The numbers of active faults that cut this link, and that hold its messages. */
  cuts = 0;
  clogs = 0;
  quality: LinkQuality | undefined;
  /** The number of the current connection. Messages sent on an earlier one are lost. */
  connection = 0;
  /** A broken connection whose messages still arrive, up to `lateMs` late. */
  lateConnection = -1;
  lateMs = 0;
  /** The boots of the two endpoints at their last handshake. */
  bootFrom = 0;
  bootTo = 0;
  lastAtMs = 0;
  held: (() => void)[] = [];

  constructor(from: number, to: number, prng: Prng) {
    this.from = from;
    this.to = to;
    this.prng = prng;
  }
}

export class Network {
  /** Applies to all links that have no quality of their own. */
  quality: LinkQuality | undefined;
  lost = 0;
  delivered = 0;
  readonly members: number;
  readonly endpointCount: number;
  readonly #timeline: Timeline;
  readonly #noise: Noise;
  /** The background loss rate, which is 0 after healing. */
  noiseLoss: number;
  readonly #links: Link[] = [];

  /** Endpoints are numbered from 0, first the members and then the clients. */
  constructor(seed: bigint, members: number, clients: number, noise: Noise, timeline: Timeline) {
    this.members = members;
    this.endpointCount = members + clients;
    this.#timeline = timeline;
    this.#noise = noise;
    this.noiseLoss = noise.loss;
    for (let from = 0; from < this.endpointCount; from++) {
      for (let to = 0; to < this.endpointCount; to++) {
        this.#links.push(new Link(from, to, new Prng(seed, `net ${this.endpointName(from)}>${this.endpointName(to)}`)));
      }
    }
  }

  endpointName(endpoint: number): string {
    return endpoint < this.members ? `n${endpoint + 1}` : `c${endpoint - this.members + 1}`;
  }

  link(from: number, to: number): Link {
    return this.#links[from * this.endpointCount + to] as Link;
  }

  /** Sends a message. `deliver` runs later, zero, one or two times. */
  transmit(link: Link, deliver: () => void): void {
    if (link.cuts > 0) {
      this.lost++;
      return;
    }
    const quality = link.quality ?? this.quality;
    const { prng } = link;
    const loss = quality?.loss ?? this.noiseLoss;
    if (loss > 0 && prng.chance(loss)) {
      this.lost++;
      return;
    }
    this.#schedule(link, quality, deliver);
    const duplicate = quality?.duplicate ?? this.#noise.duplicate;
    if (duplicate > 0 && prng.chance(duplicate)) this.#schedule(link, quality, deliver);
  }

  cut(from: number, to: number): void {
    this.link(from, to).cuts++;
  }

  uncut(from: number, to: number): void {
    const link = this.link(from, to);
    if (link.cuts > 0) link.cuts--;
  }

  isCut(from: number, to: number): boolean {
    return this.link(from, to).cuts > 0;
  }

  /** Cuts all peer links of a member until `heal`. Clients still reach it. */
  isolate(member: number): void {
    for (let other = 0; other < this.members; other++) {
      if (other === member) continue;
      this.cut(member, other);
      this.cut(other, member);
    }
  }

  /** Cuts all links of a member, including those to clients. */
  cutOff(member: number): void {
    for (let other = 0; other < this.endpointCount; other++) {
      if (other === member) continue;
      this.cut(member, other);
      this.cut(other, member);
    }
  }

  clog(from: number, to: number): void {
    this.link(from, to).clogs++;
  }

  unclog(from: number, to: number): void {
    const link = this.link(from, to);
    if (link.clogs === 0 || --link.clogs > 0) return;
    for (const deliver of link.held.splice(0)) this.#timeline.after(link.prng.unit(), deliver);
  }

  /** Breaks the connection. Messages in flight are lost or, if `lateMs` is positive, arrive late and out of order. */
  breakConnection(from: number, to: number, lateMs: number): void {
    const link = this.link(from, to);
    link.lateConnection = lateMs > 0 ? link.connection : -1;
    link.lateMs = lateMs;
    link.connection++;
  }

  /** Ends all link faults and background loss. Background delay and duplication continue. */
  heal(): void {
    this.quality = undefined;
    this.noiseLoss = 0;
    for (const link of this.#links) {
      link.quality = undefined;
      link.cuts = 0;
      if (link.clogs > 0) {
        link.clogs = 1;
        this.unclog(link.from, link.to);
      }
    }
  }

  #schedule(link: Link, quality: LinkQuality | undefined, deliver: () => void): void {
    const { delayMsMin, delayMsMax, inOrder, memberDelays } = this.#noise;
    const spread = link.prng.unit();
    let delayMs = delayMsMin + ((quality?.delayMsMax ?? delayMsMax) - delayMsMin) * spread * spread;
    if (memberDelays !== undefined && link.from < this.members && link.to < this.members) {
      delayMs += (memberDelays[link.from]?.linkMs ?? 0) + (memberDelays[link.to]?.linkMs ?? 0);
    }
    if (inOrder) {
      const atMs = Math.max(this.#timeline.nowMs + delayMs, link.lastAtMs + 0.001);
      link.lastAtMs = atMs;
      delayMs = atMs - this.#timeline.nowMs;
    }
    const { connection } = link;
    this.#timeline.after(delayMs, () => this.#arrive(link, connection, deliver));
  }

  #arrive(link: Link, connection: number, deliver: () => void): void {
    if (link.cuts > 0) {
      this.lost++;
      return;
    }
    if (connection !== link.connection) {
      if (connection === link.lateConnection) this.#timeline.after(link.prng.unit() * link.lateMs, deliver);
      else this.lost++;
      return;
    }
    if (link.clogs > 0) {
      link.held.push(deliver);
      return;
    }
    this.delivered++;
    deliver();
  }
}
