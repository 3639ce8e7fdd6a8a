/**
 * The alarm that the first command beyond the quota raises on the leader. Smaller commands are then rejected too, until
 * enough is free.
 *
 * For example, with a quota of 1,000 MB:
 *
 *     used     event                  result
 *     400 MB   a command of 700 MB    rejected without an alarm, since less than half is used (`alarmRatioMin`)
 *     990 MB   a command of 20 MB     rejected, and the alarm is raised
 *     990 MB   a command of 1 MB      rejected, because of the alarm
 *     940 MB   deletes                the alarm stays: the 20 MB would fit, but not with 50 MB to spare
 *     920 MB   more deletes           the alarm ends a few seconds later
 */
import { shortageEndMs } from '../../../base/limits.ts';
import type { ActiveTime } from '../../lessor/primary/time.ts';

/** While less than this part of the quota is used, no alarm is raised. One huge command must not stop all others. */
const alarmRatioMin = 0.5;
/** The alarm ends when the rejected command would fit with this part of the quota to spare, the *margin*. */
const clearMarginRatio = 0.05;
/**
 * The rejected command may never be sent again. So if none has failed to fit for this many election timeouts, only the
 * margin must be free. In the header's example, 940 MB then ends the alarm too.
 */
const rejectionTimeouts = 60;

export class QuotaAlarm {
  readonly #electionTicks: number;
  readonly #announce: () => void;
  /** Set while the alarm is raised, with the size of the command that did not fit. */
  #raised: { readonly rejectedBytes: number } | undefined;
  #ticksSinceRejection = 0;
  /** Since when enough is free to end the alarm. */
  #freedSinceMs: ActiveTime | undefined;

  /**
   * `announce` tells the other members of a change. That happens before the client's response, so that a client that
   * then lists the alarms on another member finds the change.
   */
  constructor(electionTicks: number, announce: () => void) {
    this.#electionTicks = electionTicks;
    this.#announce = announce;
  }

  get isRaised(): boolean {
    return this.#raised !== undefined;
  }

  /** The alarm as health reports carry it, where 0 means none. */
  get rejectedBytes(): number {
    return this.#raised?.rejectedBytes ?? 0;
  }

  /** Takes over the `rejectedBytes` of the leader's report. */
  adopt(rejectedBytes: number): void {
    this.#raised = rejectedBytes > 0 ? { rejectedBytes } : undefined;
  }

  /** Call for each command that does not fit. */
  onExceeded(commandBytes: number, usedBytes: number, quotaBytes: number): void {
    this.#ticksSinceRejection = 0;
    if (this.isRaised || usedBytes < alarmRatioMin * quotaBytes) return;
    this.#raised = { rejectedBytes: commandBytes };
    this.#announce();
  }

  end(): void {
    this.#raised = undefined;
    this.#announce();
  }

  /** A follower does not see the leader's rejections. If it is elected, it assumes that one has just happened. */
  tickAsFollower(): void {
    this.#ticksSinceRejection = 0;
    this.#freedSinceMs = undefined;
  }

  /**
   * Ends the alarm a few seconds after enough has been freed. Scripts for etcd compact and then disarm the alarm, and
   * without the delay they would find none.
   */
  tickAsLeader(usedBytes: number, quotaBytes: number, nowMs: ActiveTime): void {
    this.#ticksSinceRejection++;
    if (this.isRaised && usedBytes + this.#neededBytes(quotaBytes) < (1 - clearMarginRatio) * quotaBytes) {
      this.#freedSinceMs ??= nowMs;
      if (nowMs - this.#freedSinceMs >= shortageEndMs) this.end();
    } else {
      this.#freedSinceMs = undefined;
    }
  }

  /** How much must be free, besides the margin, so that the rejected command would not raise the alarm again. */
  #neededBytes(quotaBytes: number): number {
    if (this.#ticksSinceRejection >= rejectionTimeouts * this.#electionTicks) return 0;
    return Math.min(this.rejectedBytes, (1 - alarmRatioMin) * quotaBytes);
  }
}
