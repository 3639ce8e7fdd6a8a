/**
 * Counts slow turns, and heartbeats that are late because the leader was paused or starved of CPU. Logs each
 * kind with etcd's message, at most once every ten seconds.
 */

import { LogThrottle } from '../../transport/peer/log-throttle.ts';
import type { MemberConfig } from '../config/config.ts';
import type { LogFields, Logger } from '../log/logger.ts';

const logIntervalMs = 10_000;

export class TurnMonitor {
  readonly #limits: Pick<MemberConfig, 'heartbeatMs' | 'slowTurnMs'>;
  readonly #log: Pick<Logger, 'warn'>;
  slowTurns = 0;
  lateHeartbeats = 0;
  #lastStartMs = Number.POSITIVE_INFINITY;
  readonly #logThrottle = new LogThrottle(logIntervalMs);

  constructor(limits: Pick<MemberConfig, 'heartbeatMs' | 'slowTurnMs'>, log: Pick<Logger, 'warn'>) {
    this.#limits = limits;
    this.#log = log;
  }

  /** Records a finished turn. `startMs` is from `performance.now()`. */
  recordTurn(isLeader: boolean, startMs: number): void {
    const tookMs = performance.now() - startMs;
    const gapMs = startMs - this.#lastStartMs;
    this.#lastStartMs = startMs;
    if (isLeader && gapMs > 2 * this.#limits.heartbeatMs) {
      this.lateHeartbeats++;
      this.#warn('leader failed to send out heartbeat on time; the process was stalled', {
        tookMs: Math.round(gapMs),
        expectedMs: this.#limits.heartbeatMs,
        times: this.lateHeartbeats,
      });
    }
    if (tookMs <= this.#limits.slowTurnMs) return;
    this.slowTurns++;
    this.#warn('apply request took too long', {
      tookMs: Math.round(tookMs),
      expectedMs: this.#limits.slowTurnMs,
      times: this.slowTurns,
    });
  }

  #warn(message: string, fields: LogFields): void {
    if (this.#logThrottle.tryAcquire(message)) this.#log.warn(message, fields);
  }
}
