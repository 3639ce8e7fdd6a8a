/**
 * Rejects commands that grow the state, and raises this member's NOSPACE alarm, when the quota is reached, free disk space is below a
 * reserved minimum or memory is nearly full. The check precedes the proposal, so that the replicated state does not depend on local
 * settings. Deletes, revokes and expiry always pass. Alarms are never disarmed automatically.
 * Invariants (docs/internals/invariants.md): S5 (growth stops before space runs out).
 */
import { diskLowMsMax } from '../../base/limits.ts';
import { internalCaller } from '../../state/auth/caller.ts';
import type { Command } from '../../state/commands/command.ts';
import { growthBytes, mayGrowState, rewrittenBytes } from '../../state/quota.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { SpaceReport } from '../input.ts';
import type { NodeOptions } from '../options.ts';
import type { Proposals } from './proposals.ts';

export class Quota {
  readonly #options: NodeOptions;
  readonly #proposals: Proposals;
  readonly #timeoutMs: number;
  #diskLow = false;
  #lowSinceMs = 0;
  #memoryLow = false;
  /** Whether a proposal of the alarm is in flight. */
  #raising = false;

  /** `timeoutMs` is how long the first rejected client waits for the alarm to be raised. */
  constructor(options: NodeOptions, proposals: Proposals, timeoutMs: number) {
    this.#options = options;
    this.#proposals = proposals;
    this.#timeoutMs = timeoutMs;
  }

  get diskLow(): boolean {
    return this.#diskLow;
  }

  /**
   * Handles a measurement of free space. A briefly full disk raises no alarm, because alarms persist and compacting the log may free
   * enough. Low memory raises the alarm at once, because the host has already measured it twice.
   */
  onSpaceReport(report: SpaceReport, machine: StateMachine, nowMs: number): void {
    const { freeBytes, reserveBytes, memoryLow = false } = report;
    const low = freeBytes < reserveBytes;
    if (!this.#diskLow) this.#lowSinceMs = nowMs;
    this.#diskLow = low;
    this.#memoryLow = memoryLow;
    const diskExhausted = low && (freeBytes < reserveBytes / 2 || nowMs - this.#lowSinceMs >= diskLowMsMax);
    if (diskExhausted || memoryLow) this.#raiseAlarm(machine, nowMs);
  }

  /**
   * Returns whether there is space for the command. If not, calls `onRejected`, possibly only after raising the alarm. An existing alarm
   * counts only if `isLatest`, meaning that no member has a newer state than `machine`.
   */
  admit(command: Command, machine: StateMachine, isLatest: boolean, nowMs: number, onRejected?: () => void): boolean {
    if (this.#lacksSpaceFor(command, machine)) {
      this.#raiseAlarm(machine, nowMs, onRejected);
      return false;
    }
    const isBlockedByAlarm = isLatest && machine.alarms.checkCommand(command) === 'noSpace';
    if (isBlockedByAlarm) onRejected?.();
    return !isBlockedByAlarm;
  }

  #lacksSpaceFor(command: Command, machine: StateMachine): boolean {
    const bytes = growthBytes(command);
    if (bytes === 0) return false;
    if (this.#diskLow || this.#memoryLow) return true;
    return machine.sizeBytes + bytes + measureRewrittenBytes(command, machine) >= this.#options.quotaBytes;
  }

  /** Checks the quota again after a command is applied, because concurrent commands can exceed it together. */
  onCommandApplied(command: Command, machine: StateMachine, nowMs: number): void {
    if (machine.sizeBytes < this.#options.quotaBytes || machine.alarms.has('noSpace')) return;
    if (mayGrowState(command)) this.#raiseAlarm(machine, nowMs);
  }

  /**
   * Raises this member's alarm if necessary. Calls `done` once that has succeeded or failed, so that a rejected client can see the alarm.
   * Only the first of concurrent callers waits.
   */
  #raiseAlarm(machine: StateMachine, nowMs: number, done: () => void = () => undefined): void {
    const { member } = this.#options;
    if (this.#raising || machine.alarms.hasForMember(member, 'noSpace')) {
      done();
      return;
    }
    this.#raising = true;
    const onResponse = (): void => {
      this.#raising = false;
      done();
    };
    const alarm: Command = { type: 'alarm', action: 'activate', member, kind: 'noSpace' };
    const caller = machine.authorizer.proposalCaller(internalCaller);
    this.#proposals.submit(alarm, this.#timeoutMs, onResponse, nowMs, caller);
  }
}

/** Returns the size of the existing values that the command would write again through puts with `ignoreValue`. */
export function measureRewrittenBytes(command: Command, machine: StateMachine): number {
  return rewrittenBytes(command, machine.valueBytes);
}
