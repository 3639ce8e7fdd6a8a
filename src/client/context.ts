/**
 * The connections, clock and key namespace that all of a client shares. A feature that needs more gets the context in a
 * bundle, such as `LeaseParts`.
 */
import type { Clock } from './clock.ts';
import type { Calls } from './transport/calls.ts';
import type { Streams } from './transport/streams.ts';

export interface ClientContext {
  readonly calls: Calls;
  readonly streams: Streams;
  readonly clock: Clock;
  /** Prefix of every key; empty if none. */
  readonly namespace: Uint8Array;
  /** The number of the client's team, if it has one. */
  readonly team?: number | undefined;
  /** Timeout of calls that set none, in ms. */
  readonly timeoutMs: number;
  /** Fires when the client is closed. */
  readonly closed: AbortSignal;
  /** Appends the reasons why no member can be reached, if any, to a timeout message. */
  readonly explain: (message: string) => string;
}
