/**
 * Logs changes of free space: when growth is first refused, with the cause and the remedy; when only the alarm remains; and when growth is
 * accepted again. Pure. Owns the texts and their timing; `node/space.ts` decides what is refused.
 */
import type { MemberId } from '../store/entry.ts';

/** The state at one look. */
export interface SpaceSeen {
  readonly self: MemberId;
  /** Members that have raised NOSPACE. */
  readonly alarms: readonly MemberId[];
  readonly sizeBytes: number;
  readonly quotaBytes: number;
  readonly revision: number;
  /** Undefined while free space exceeds the reserve. */
  readonly diskLow: { readonly path: string; readonly freeBytes: number; readonly reserveBytes: number } | undefined;
  /** Undefined while there is enough. */
  readonly memoryLow: { readonly availableBytes: number; readonly reserveBytes: number } | undefined;
  /** What is low is not the machine's memory, but what a member can hold. */
  readonly isAtLimit?: boolean;
}

export interface SpaceLine {
  readonly level: 'info' | 'warn';
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

type Cause = 'disk' | 'memory' | 'limit' | 'quota' | 'other member' | 'alarm';

/** Margin below the quota: a refused request may be this large. */
const nearlyFull = 0.9;
const largeRequestBytes = 4 * 1024 * 1024;
const disarm = 'leasectl alarm disarm';

export class SpaceNews {
  /** The last logged cause, and the cause at the last look. Without an alarm, a change is logged after two equal looks. */
  #told: Cause | undefined;
  #seen: Cause | undefined;
  /** Alarms at the last logged line. While they are disarmed one by one, the remaining ones are not logged again. */
  #toldAlarms: readonly MemberId[] = [];
  /** All alarms were disarmed since, so a new one is logged. */
  #disarmed = false;

  /** The log line for this look, if any. */
  look(now: SpaceSeen): SpaceLine | undefined {
    const cause = causeOf(now);
    const stands = cause === this.#seen || now.alarms.length > 0;
    this.#seen = cause;
    if (now.alarms.length === 0) this.#disarmed = this.#toldAlarms.length > 0;
    const isBack = this.#disarmed && now.alarms.length > 0;
    if ((cause === this.#told && !isBack) || !stands) return undefined;
    if (cause === 'other member' && now.alarms.every((member) => this.#toldAlarms.includes(member))) return undefined;
    const wasTold = this.#told !== undefined;
    this.#told = cause;
    this.#toldAlarms = now.alarms;
    this.#disarmed = false;
    if (cause === undefined) return { level: 'info', text: 'growth is taken again', fields: {} };
    return { level: 'warn', ...lineOf(cause, now, wasTold) };
  }
}

function causeOf({ self, alarms, sizeBytes, quotaBytes, diskLow, memoryLow, isAtLimit }: SpaceSeen): Cause | undefined {
  if (diskLow !== undefined) return 'disk';
  if (memoryLow !== undefined) return isAtLimit === true ? 'limit' : 'memory';
  if (sizeBytes >= quotaBytes) return 'quota';
  if (alarms.length === 0) return undefined;
  if (!alarms.includes(self)) return 'other member';
  return sizeBytes >= Math.min(quotaBytes * nearlyFull, quotaBytes - largeRequestBytes) ? 'quota' : 'alarm';
}

function lineOf(cause: Cause, now: SpaceSeen, wasTold: boolean): Omit<SpaceLine, 'level'> {
  const { sizeBytes, revision, diskLow, memoryLow, alarms } = now;
  const quotaBytes = Number.isFinite(now.quotaBytes) ? now.quotaBytes : 'none';
  const newest = 'compact at the revision after that (leasectl get --limit=1 -w json x)';
  const compact = `leasectl compaction --physical ${revision}; ${disarm}; if that does not last, delete what is not needed and ${newest}`;
  switch (cause) {
    case 'disk':
      return {
        text: `growth is refused: the disk of ${diskLow?.path} is down to its reserve; make room on it, then: ${disarm}`,
        fields: { freeBytes: diskLow?.freeBytes, reserveBytes: diskLow?.reserveBytes },
      };
    case 'memory':
      return {
        text: `growth is refused: this machine or container has hardly any memory left; end other programs, or ${compact}`,
        fields: { ...memoryLow },
      };
    case 'limit':
      return {
        text: `growth is refused: the state is as large as a member can hold on any machine, history included; ${compact}`,
        fields: { sizeBytes },
      };
    case 'quota':
      return {
        text: `growth is refused: the state fills its quota, history included; ${compact}`,
        fields: { sizeBytes, quotaBytes },
      };
    case 'other member':
      return {
        text: `growth is refused: another member has raised NOSPACE, and its log says why; with room made there: ${disarm}`,
        fields: { member: alarms[0] },
      };
    case 'alarm':
      return {
        text: `${wasTold ? 'there is room again, but growth' : 'growth'} is refused until the NOSPACE alarm is disarmed: ${disarm}`,
        fields: { sizeBytes, quotaBytes },
      };
  }
}
