/**
 * Measures free disk space and memory every second, after each backend write, and when the WAL runs out of space.
 * Reports the results to the log, the metrics and the node, which decides which writes to reject.
 * Invariants: S5 (growth stops before space runs out).
 */

import type { Node } from '../../core/node/node.ts';
import type { MemberStorage } from '../../storage/storage.ts';
import type { MemberConfig } from '../config/config.ts';
import type { Logger } from '../log/logger.ts';
import { formatRoughDuration, GrowthForecast } from './growth-forecast.ts';
import { MemoryMonitor } from './memory-monitor.ts';
import { type SpaceCause, SpaceLog } from './space-log.ts';

export interface SpaceMonitorDeps {
  readonly storage: Pick<MemberStorage, 'space'>;
  readonly log: Logger;
  readonly node: Pick<Node, 'enqueue' | 'machine' | 'options' | 'space'>;
  readonly config: Pick<MemberConfig, 'limitsHistory' | 'quotaBytes' | 'autoCompaction' | 'requestBytesMax'>;
  readonly memory?: MemoryMonitor;
  /** Monotonic milliseconds. */
  readonly clock?: () => number;
}

export class SpaceMonitor {
  readonly intervalMs = 1_000;
  readonly #deps: SpaceMonitorDeps;
  readonly #memory: MemoryMonitor;
  readonly #spaceLog = new SpaceLog();
  readonly #forecast: GrowthForecast;
  readonly #clock: () => number;
  #reportedAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: SpaceMonitorDeps) {
    this.#deps = deps;
    this.#memory = deps.memory ?? new MemoryMonitor();
    this.#clock = deps.clock ?? (() => performance.now());
    const { quotaBytes, autoCompaction } = deps.config;
    this.#forecast = new GrowthForecast(autoCompaction?.mode === 'periodic' ? autoCompaction.periodMs : 0);
    const effectiveBytes = deps.node.options.quotaBytes;
    if (effectiveBytes < quotaBytes) {
      const reason = 'the quota is too large for the memory of this host or container';
      // The log field `counts` is the quota that applies, in bytes.
      deps.log.warn(`--quota-backend-bytes: ${reason}, so a lower one applies`, { quotaBytes, counts: effectiveBytes });
    }
  }

  /** Never rejects. */
  async measure(): Promise<void> {
    const { storage, log, node, config } = this.#deps;
    try {
      const { freeBytes, reserveBytes, totalBytes } = await storage.space();
      // The WAL and the backend together write a request up to four times, so the space kept free must fit four of the
      // largest.
      const space = { freeBytes, totalBytes, reserveBytes: Math.max(reserveBytes, 4 * config.requestBytesMax) };
      const memoryLow = this.#memory.check(this.#clock(), node.machine.keyTable);
      const memorySpareBytes = this.#memory.availableBytes - this.#memory.reserveBytes;
      node.enqueue({ type: 'diskSpace', ...space, memoryLow, memorySpareBytes });
      this.#report(freeBytes);
    } catch (error) {
      log.warn('failed to measure free disk space', { error });
    }
  }

  #report(freeBytes: number): void {
    const nowMs = this.#clock();
    if (nowMs - this.#reportedAtMs < this.intervalMs / 2) return;
    this.#reportedAtMs = nowMs;
    const { node, log, config } = this.#deps;
    const { machine, options, space } = node;
    const { sizeBytes, liveBytes, revision } = machine;
    const line = this.#spaceLog.update({ cause: this.#findCause(), limitsHistory: config.limitsHistory, revision });
    if (line !== undefined) {
      log[line.level](line.text, { sizeBytes, liveBytes, freeBytes, availableBytes: this.#memory.availableBytes });
    }
    this.#forecast.record(nowMs, space.usedBytes);
    const fullInMs = this.#forecast.takeWarning(options.quotaBytes);
    if (fullInMs === undefined) return;
    const shrink = config.limitsHistory ? 'delete unneeded keys' : 'keep less history (--auto-compaction-retention)';
    const remedy = `${shrink}, or raise --quota-backend-bytes`;
    const text = `at the current growth rate the quota will be full in about ${formatRoughDuration(fullInMs)}; ${remedy}`;
    log.warn(text, { sizeBytes, quotaBytes: options.quotaBytes });
  }

  #findCause(): SpaceCause | undefined {
    const { space, machine } = this.#deps.node;
    if (space.alarmCause === 'shortage' && this.#memory.isAtLimit) return 'limit';
    return space.alarmCause ?? (machine.alarms.has('noSpace') ? 'alarm' : undefined);
  }

  /** The forecast time until the state reaches its quota; infinite without growth. */
  get quotaFullInMs(): number {
    return this.#forecast.fullInMs(this.#deps.node.options.quotaBytes);
  }
}
