/** Remembers which of leasehold's own methods the server of a connection has. etcd lacks all, and a proxy may too. */
import type { Clock } from '../clock.ts';
import type { Channel } from './channel.ts';

/** How long a method counts as missing. Behind a proxy, the same connection may later reach another server. */
const missingMs = 60_000;

const featuresByChannel = new WeakMap<Channel, Features>();

export class Features {
  readonly #clock: Clock;
  /** By path: true, or until when the method counts as missing, in monotonic ms. */
  readonly #known = new Map<string, true | number>();

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  static of(channel: Channel, clock: Clock): Features {
    return featuresByChannel.getOrInsertComputed(channel, () => new Features(clock));
  }

  /** Undefined if it is not known. */
  has(path: string): boolean | undefined {
    const known = this.#known.get(path);
    if (typeof known !== 'number') return known;
    return this.#clock.monotonicMs() < known ? false : undefined;
  }

  record(path: string, isPresent: boolean): void {
    this.#known.set(path, isPresent || this.#clock.monotonicMs() + missingMs);
  }

  /** Call when the channel may have connected to another server. */
  clear(): void {
    this.#known.clear();
  }
}
