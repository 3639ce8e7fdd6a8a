/** Timeouts and intervals of the peer port, in milliseconds. Tests use shorter ones. */
import { peerHandshakeMsMax } from '../../base/limits.ts';

export interface PeerTimings {
  /** Timeout for connecting. A slow DNS lookup continues, and the next attempt uses its result. */
  readonly connectMs: number;
  /** Timeout for the handshake, on both sides, from the TCP connection on. */
  readonly handshakeMs: number;
  /** After this time without a connection, the next address is tried in parallel: the last known one, or another URL. */
  readonly fallbackDelayMs: number;
  /** Interval of pings, in each direction. */
  readonly pingMs: number;
  /** A connection without any traffic for this long is dead. */
  readonly idleTimeoutMs: number;
  /** Delays between attempts: they double each time, and are randomly reduced by up to half. */
  readonly backoffMsMin: number;
  readonly backoffMsMax: number;
  /** Minimum interval between log lines about the same rejection. */
  readonly logIntervalMs: number;
  /** Time limit for `close` to send queued bytes. */
  readonly closeMs: number;
  /** Time limit for the receiver to verify, load and install a snapshot. */
  readonly snapshotInstallMs: number;
}

export const defaultTimings: PeerTimings = {
  connectMs: 5_000,
  handshakeMs: peerHandshakeMsMax,
  fallbackDelayMs: 250,
  pingMs: 1_000,
  idleTimeoutMs: 5_000,
  backoffMsMin: 20,
  backoffMsMax: 1_000,
  logIntervalMs: 60_000,
  closeMs: 500,
  snapshotInstallMs: 600_000,
};
