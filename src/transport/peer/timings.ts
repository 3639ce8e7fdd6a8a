/** Timeouts and intervals of the peer port, in milliseconds. Tests use shorter ones. */
import { peerHandshakeMsMax } from '../../base/limits.ts';

export const defaultTimings = {
  /** Timeout for connecting. A slow DNS lookup continues, and the next attempt uses its result. */
  connectMs: 5_000,
  /** Timeout for the handshake, on both sides, from the TCP connection on. */
  handshakeMs: peerHandshakeMsMax,
  /** The wait for a connection before also trying the next URL, and for DNS before using the cached address. */
  fallbackDelayMs: 250,
  /** Interval of pings, in each direction. */
  pingMs: 1_000,
  /** A connection without any traffic for this long is dead. */
  idleTimeoutMs: 5_000,
  /** The range of `backoffMs`. */
  backoffMsMin: 20,
  backoffMsMax: 1_000,
  /** Minimum interval between log lines about the same rejection. */
  logIntervalMs: 60_000,
  /** Time limit for `close` to send queued bytes. */
  closeMs: 500,
  /** Time limit for the receiver to verify, load and install a snapshot. */
  snapshotInstallMs: 600_000,
};
export type PeerTimings = Readonly<typeof defaultTimings>;

/** The delay before the next attempt to connect, which doubles with each earlier failure. */
export function backoffMs({ backoffMsMin, backoffMsMax }: PeerTimings, failures: number): number {
  return Math.min(backoffMsMax, backoffMsMin * 2 ** failures);
}
