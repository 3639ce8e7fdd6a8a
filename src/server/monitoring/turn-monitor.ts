/**
 * Counts slow iterations (turns) of the Raft loop, and heartbeats that are late because the leader was paused or starved of CPU. Logs each
 * kind with etcd's message, at most once every ten seconds.
 */
import type { Logger } from '../../ops/log/logger.ts';

const logIntervalMs = 10_000;

export class TurnMonitor {
  readonly #heartbeatMs: number;
  readonly #slowTurnMs: number;
  readonly #log: Pick<Logger, 'warn'>;
  slowTurns = 0;
  lateHeartbeats = 0;
  #lastStartMs = Number.POSITIVE_INFINITY;
  #loggedAtMs = { slow: Number.NEGATIVE_INFINITY, late: Number.NEGATIVE_INFINITY };

  constructor(limits: { readonly heartbeatMs: number; readonly slowTurnMs: number }, log: Pick<Logger, 'warn'>) {
    this.#heartbeatMs = limits.heartbeatMs;
    this.#slowTurnMs = limits.slowTurnMs;
    this.#log = log;
  }

  /** Records a finished turn. `startMs` is from `performance.now()`. */
  recordTurn(isLeader: boolean, startMs: number): void {
    const endMs = performance.now();
    const gapMs = startMs - this.#lastStartMs;
    this.#lastStartMs = startMs;
    if (isLeader && gapMs > 2 * this.#heartbeatMs) {
      this.lateHeartbeats++;
      this.#warn('late', endMs, 'leader failed to send out heartbeat on time; the process was stalled', {
        tookMs: Math.round(gapMs),
        expectedMs: this.#heartbeatMs,
        times: this.lateHeartbeats,
      });
    }
    if (endMs - startMs <= this.#slowTurnMs) return;
    this.slowTurns++;
    this.#warn('slow', endMs, 'apply request took too long', {
      tookMs: Math.round(endMs - startMs),
      expectedMs: this.#slowTurnMs,
      times: this.slowTurns,
    });
  }

  #warn(kind: 'slow' | 'late', nowMs: number, line: string, fields: Readonly<Record<string, number>>): void {
    if (nowMs - this.#loggedAtMs[kind] < logIntervalMs) return;
    this.#loggedAtMs[kind] = nowMs;
    this.#log.warn(line, fields);
  }
}
