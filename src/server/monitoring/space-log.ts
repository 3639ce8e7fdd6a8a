/**
 * Produces the log messages about lack of space: when writes are first rejected, when only the alarm remains, and when writes are accepted
 * again. `SpaceMonitor` (`space-monitor.ts`) supplies a sample about once per second. The node decides which writes to reject.
 */
import type { MemberId } from '../../storage/format/entry.ts';

export interface SpaceSample {
  readonly self: MemberId;
  /** Members that have raised NOSPACE. */
  readonly alarms: readonly MemberId[];
  readonly sizeBytes: number;
  readonly quotaBytes: number;
  readonly revision: number;
  /** Undefined while free space exceeds the reserve, the amount that the member keeps free. */
  readonly diskLow: { readonly path: string; readonly freeBytes: number; readonly reserveBytes: number } | undefined;
  /** Undefined while available memory exceeds the reserve. */
  readonly memoryLow: { readonly availableBytes: number; readonly reserveBytes: number } | undefined;
  /** True if the state has reached its maximum size, regardless of the host's memory. */
  readonly isAtLimit?: boolean;
}

export interface SpaceLine {
  readonly level: 'info' | 'warn';
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** `limit`: see `SpaceSample.isAtLimit`. `alarm`: there is space, but this member's NOSPACE alarm is still raised. */
type Cause = 'disk' | 'memory' | 'limit' | 'quota' | 'other member' | 'alarm';

/** A request that would exceed the quota raises NOSPACE early. So the quota counts as the cause above this ratio, or within these bytes. */
const nearlyFullRatio = 0.9;
const largeRequestBytes = 4 * 1024 * 1024;
const disarm = 'leasectl alarm disarm';
const alarmText = `puts and grants are rejected until the NOSPACE alarm is disarmed: ${disarm}`;

export class SpaceLog {
  #loggedCause: Cause | undefined;
  /** The cause in the previous sample. Without an alarm, a new cause is logged only after two samples in a row have it. */
  #sampledCause: Cause | undefined;
  /** Alarms at the last logged line. While they are disarmed one by one, the remaining ones are not logged again. */
  #loggedAlarms: readonly MemberId[] = [];
  /** Whether all alarms were disarmed since the last message. The next alarm is then logged again. */
  #disarmed = false;

  /** Returns the message to log for this sample, if any. */
  update(sample: SpaceSample): SpaceLine | undefined {
    const cause = findCause(sample);
    const isStable = cause === this.#sampledCause || sample.alarms.length > 0;
    this.#sampledCause = cause;
    if (sample.alarms.length === 0) this.#disarmed = this.#loggedAlarms.length > 0;
    const isRaisedAgain = this.#disarmed && sample.alarms.length > 0;
    if ((cause === this.#loggedCause && !isRaisedAgain) || !isStable) return undefined;
    if (cause === 'other member' && sample.alarms.every((member) => this.#loggedAlarms.includes(member)))
      return undefined;
    const wasLogged = this.#loggedCause !== undefined;
    this.#loggedCause = cause;
    this.#loggedAlarms = sample.alarms;
    this.#disarmed = false;
    if (cause === undefined) return { level: 'info', text: 'accepting puts and grants again', fields: {} };
    return { level: 'warn', ...describeCause(cause, sample, wasLogged) };
  }
}

function findCause(sample: SpaceSample): Cause | undefined {
  const { self, alarms, sizeBytes, quotaBytes, diskLow, memoryLow, isAtLimit } = sample;
  if (diskLow !== undefined) return 'disk';
  if (memoryLow !== undefined) return isAtLimit === true ? 'limit' : 'memory';
  if (sizeBytes >= quotaBytes) return 'quota';
  if (alarms.length === 0) return undefined;
  if (!alarms.includes(self)) return 'other member';
  return sizeBytes >= Math.min(quotaBytes * nearlyFullRatio, quotaBytes - largeRequestBytes) ? 'quota' : 'alarm';
}

function describeCause(cause: Cause, sample: SpaceSample, wasLogged: boolean): Omit<SpaceLine, 'level'> {
  const { sizeBytes, revision, diskLow, memoryLow, alarms } = sample;
  const quotaBytes = Number.isFinite(sample.quotaBytes) ? sample.quotaBytes : 'none';
  const newest = 'compact at the latest revision (leasectl get --limit=1 -w json x)';
  const compact = `leasectl compaction --physical ${revision}; ${disarm}; if that is not enough, delete unneeded keys and ${newest}`;
  switch (cause) {
    case 'disk':
      return {
        text: `rejecting puts and grants: the disk of ${diskLow?.path} is almost full; free some space, then run: ${disarm}`,
        fields: { freeBytes: diskLow?.freeBytes, reserveBytes: diskLow?.reserveBytes },
      };
    case 'memory':
      return {
        text: `rejecting puts and grants: this machine or container has almost no free memory; stop other programs, or run: ${compact}`,
        fields: { ...memoryLow },
      };
    case 'limit':
      return {
        text: `rejecting puts and grants: the state has reached the maximum size for a member, including history; run: ${compact}`,
        fields: { sizeBytes },
      };
    case 'quota':
      return {
        text: `rejecting puts and grants: the state has reached its quota, including history; run: ${compact}`,
        fields: { sizeBytes, quotaBytes },
      };
    case 'other member':
      return {
        text: `rejecting puts and grants: another member has raised NOSPACE; see its log, free space there, then run: ${disarm}`,
        fields: { member: alarms[0] },
      };
    case 'alarm':
      return {
        text: wasLogged ? `space is available again, but ${alarmText}` : alarmText,
        fields: { sizeBytes, quotaBytes },
      };
  }
}
