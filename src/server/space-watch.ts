/**
 * Measures this member's disk and memory for the node: every second, at each write of the image, and when the log runs out of space. Owns
 * the measuring, and its log lines and metrics; `node/space.ts` decides what is refused. Keeps S5.
 */
import type { MemberDisks } from '../disk/member-disks.ts';
import { type DiskSpace, isSpaceLow } from '../disk/space.ts';
import type { Node } from '../node/node.ts';
import type { MemberConfig } from '../ops/config.ts';
import type { Log } from '../ops/log.ts';
import { heapFigures } from '../ops/memory.ts';
import { GrowthForecast, timeInWords } from './growth-forecast.ts';
import { MemoryWatch } from './memory-watch.ts';
import { SpaceNews } from './space-news.ts';

export interface SpaceWatchParts {
  readonly disks: Pick<MemberDisks, 'space'>;
  readonly log: Log;
  readonly node: Pick<Node, 'enqueue' | 'machine' | 'options'>;
  readonly config: Pick<MemberConfig, 'dataDir' | 'quotaBytes' | 'autoCompaction' | 'requestBytesMax'>;
  readonly memory?: MemoryWatch;
  /** Monotonic milliseconds. */
  readonly clock?: () => number;
}

/** Values for the metrics. */
export interface SpaceFigures {
  readonly heapUsedBytes: number;
  readonly heapLimitBytes: number;
  /** Infinite without growth. */
  readonly quotaFullInMs: number;
}

export class SpaceWatch {
  /** Interval of regular measurements. */
  readonly everyMs = 1_000;
  readonly #parts: SpaceWatchParts;
  readonly #memory: MemoryWatch;
  readonly #news = new SpaceNews();
  readonly #forecast: GrowthForecast;
  readonly #clock: () => number;
  #lookedAtMs = Number.NEGATIVE_INFINITY;

  constructor(parts: SpaceWatchParts) {
    this.#parts = parts;
    this.#memory = parts.memory ?? new MemoryWatch();
    this.#clock = parts.clock ?? (() => performance.now());
    const { quotaBytes, autoCompaction } = parts.config;
    this.#forecast = new GrowthForecast(autoCompaction?.mode === 'periodic' ? autoCompaction.periodMs : 0);
    const counted = parts.node.options.quotaBytes;
    if (counted < quotaBytes) {
      const why = 'a state that fills it would not fit into the memory of this machine or container';
      parts.log.warn(`--quota-backend-bytes: ${why}, so less counts`, { quotaBytes, counts: counted });
    }
  }

  /** Never rejects. */
  async measure(): Promise<void> {
    const { disks, log, node, config } = this.#parts;
    try {
      const { freeBytes, reserveBytes } = await disks.space();
      // The log and the image write a request up to four times.
      const space = { freeBytes, reserveBytes: Math.max(reserveBytes, 4 * config.requestBytesMax) };
      const memoryLow = this.#memory.look(this.#clock(), node.machine.lessor.keys);
      node.enqueue({ type: 'diskSpace', ...space, memoryLow });
      this.#tell(space, memoryLow);
    } catch (error) {
      log.warn('cannot measure the disk', { error });
    }
  }

  #tell(space: DiskSpace, isMemoryLow: boolean): void {
    const nowMs = this.#clock();
    if (nowMs - this.#lookedAtMs < this.everyMs / 2) return;
    this.#lookedAtMs = nowMs;
    const { node, log, config } = this.#parts;
    const { machine, options } = node;
    const { sizeBytes, revision } = machine;
    const { availableBytes, reserveBytes, isAtLimit } = this.#memory;
    const line = this.#news.look({
      self: options.member,
      alarms: machine.alarms.list().flatMap(({ member, kind }) => (kind === 'noSpace' ? [member] : [])),
      sizeBytes,
      quotaBytes: options.quotaBytes,
      revision,
      diskLow: isSpaceLow(space) ? { path: config.dataDir, ...space } : undefined,
      memoryLow: isMemoryLow ? { availableBytes, reserveBytes } : undefined,
      isAtLimit,
    });
    if (line !== undefined) log[line.level](line.text, line.fields);
    this.#forecast.note(nowMs, sizeBytes);
    const fullInMs = this.#forecast.warning(options.quotaBytes);
    if (fullInMs === undefined) return;
    const remedy =
      config.autoCompaction === undefined
        ? 'nothing compacts: set --auto-compaction-retention, or have a client compact'
        : 'keep less history (--auto-compaction-retention), or raise --quota-backend-bytes';
    const text = `at the rate of late the quota is full in about ${timeInWords(fullInMs)}, and growth refused; ${remedy}`;
    log.warn(text, { sizeBytes, quotaBytes: options.quotaBytes });
  }

  figures(): SpaceFigures {
    const { usedBytes, limitBytes } = heapFigures();
    const quotaFullInMs = this.#forecast.fullInMs(this.#parts.node.options.quotaBytes);
    return { heapUsedBytes: usedBytes, heapLimitBytes: limitBytes, quotaFullInMs };
  }
}
