/**
 * Refuses growth before it is proposed (S5), and raises this member's NOSPACE alarm, when its quota is reached, its disk is down to the
 * reserve, or its memory is nearly full. The proposer decides, so that no option enters replicated state; a raised alarm takes effect at
 * apply. Deletes, revokes and expiry always pass, as they free space. Never disarms an alarm.
 */
import { diskLowMsMax } from '../base/limits.ts';
import { memberItself } from '../state/auth/caller.ts';
import type { Command } from '../state/command.ts';
import { grows, growthBytes, keptBytes } from '../state/growth.ts';
import type { Machine } from '../state/machine.ts';
import type { MemberId } from '../store/entry.ts';
import type { SpaceMeasured } from './input.ts';
import type { Proposals } from './proposals.ts';

/** The member and its quota. */
export interface SpaceOptions {
  readonly member: MemberId;
  readonly quotaBytes: number;
}

export class Space {
  readonly #options: SpaceOptions;
  readonly #proposals: Proposals;
  readonly #patienceMs: number;
  #diskLow = false;
  #lowSinceMs = 0;
  #memoryLow = false;
  /** Our alarm is proposed, with its outcome still unknown. */
  #raising = false;

  /** `patienceMs`: how long the first refused client waits for the alarm to be raised. */
  constructor(options: SpaceOptions, proposals: Proposals, patienceMs: number) {
    this.#options = options;
    this.#proposals = proposals;
    this.#patienceMs = patienceMs;
  }

  /** The disk is down to its reserve. */
  get diskLow(): boolean {
    return this.#diskLow;
  }

  /**
   * A briefly full disk raises no alarm, as alarms stay: dropping log at once may free enough. The host reports low memory only after two
   * measurements.
   */
  measured({ freeBytes, reserveBytes, memoryLow = false }: SpaceMeasured, machine: Machine, nowMs: number): void {
    const low = freeBytes < reserveBytes;
    if (!this.#diskLow) this.#lowSinceMs = nowMs;
    this.#diskLow = low;
    this.#memoryLow = memoryLow;
    const diskShort = low && (freeBytes < reserveBytes / 2 || nowMs - this.#lowSinceMs >= diskLowMsMax);
    if (diskShort || memoryLow) this.raise(machine, nowMs);
  }

  /** Whether this member lacks space for the command's data. */
  lacksRoomFor(command: Command, machine: Machine): boolean {
    const bytes = growthBytes(command);
    if (bytes === 0) return false;
    if (this.#diskLow || this.#memoryLow) return true;
    return machine.sizeBytes + bytes + keptBy(command, machine) >= this.#options.quotaBytes;
  }

  /** A command was applied: commands proposed at the same time may exceed the quota together. */
  applied(command: Command, machine: Machine, nowMs: number): void {
    if (machine.sizeBytes < this.#options.quotaBytes || machine.alarms.has('noSpace')) return;
    if (grows(command)) this.raise(machine, nowMs);
  }

  /**
   * Raises this member's alarm unless it is raised. Calls `then` once it is raised or cannot be, so that a refused client finds the alarm.
   * Only the first of many clients waits, as the others get the same reply.
   */
  raise(machine: Machine, nowMs: number, then: () => void = () => undefined): void {
    const { member } = this.#options;
    if (this.#raising || machine.alarms.hasOf(member, 'noSpace')) {
      then();
      return;
    }
    this.#raising = true;
    const settled = (): void => {
      this.#raising = false;
      then();
    };
    this.#proposals.submit(
      { type: 'alarm', action: 'activate', member, kind: 'noSpace' },
      this.#patienceMs,
      settled,
      nowMs,
      machine.permits.callerOf(memberItself),
    );
  }
}

/** `keptBytes` for this member's applied state. */
export function keptBy(command: Command, machine: Machine): number {
  return keptBytes(command, machine.valueBytes);
}
