/**
 * What this member knows about one peer from its health reports. Each report echoes the timestamp of the last report
 * that its sender received, as in NTP, which shows that both directions work and gives the round-trip time. That time
 * includes the wait for both event loops, so a member that lacks CPU looks like a member with slow links.
 *
 * Silence is counted in this member's report intervals, and a pause of this process ends only one interval, so it does
 * not make the peer look unreachable.
 */
import type { HealthReport, Shortage } from '../peer-message.ts';
import { SlownessDetector, slowThresholdMs } from './slowness.ts';

/** Reports that each member sends to each peer in one election timeout. */
export const reportsPerTimeout = 5;
/** Members' report intervals are not aligned, so a healthy link can go this many intervals without a new echo. */
const normalSilentIntervals = 2;
/** A latency counts as much higher than another if it exceeds it by this factor. */
export const slownessRatio = 4;
/** The share of a peer's peak latency that is still remembered one interval later. */
const peakDecay = 0.8;

export class PeerHealth {
  readonly #timeoutMs: number;
  /** When the peer's latest report arrived, on this member's clock. */
  #receivedMs = 0;
  #intervalsWithoutReport = 0;
  #intervalsWithoutEcho = 0;
  /** An echo is *usable* if its round trip is below an election timeout, which suffices to forward a renewal. */
  #intervalsWithoutUsableEcho = 0;
  /**
   * An echo is *timely* below a third of an election timeout. A leader needs timely echoes, because one renewal can
   * take five round trips.
   */
  #intervalsWithoutTimelyEcho = 0;
  #wasLastEchoFast = true;
  #lastRoundTripMs = 0;
  #longestRoundTripMs = 0;
  report: HealthReport | undefined;
  /** The highest round-trip time of the last interval. An overdue echo counts too. */
  roundTripMs = 0;
  /** The highest disk plus link latency that the peer reported recently. */
  peakLatencyMs = 0;
  /** Whether the peer was asked for an immediate report in this interval. */
  isReportRequested = false;
  /** The intervals that have ended since the peer first reported its shortage. */
  shortageIntervals = 0;
  readonly disk: SlownessDetector;
  readonly link: SlownessDetector;

  constructor(electionTimeoutMs: number) {
    this.#timeoutMs = electionTimeoutMs;
    this.disk = new SlownessDetector(electionTimeoutMs);
    this.link = new SlownessDetector(electionTimeoutMs);
  }

  get reportsArrive(): boolean {
    return this.#intervalsWithoutReport < reportsPerTimeout;
  }

  /** Whether the peer confirms that this member's reports arrive. */
  get echoesArrive(): boolean {
    return this.#intervalsWithoutEcho < reportsPerTimeout;
  }

  /** Whether an echo that took less than an election timeout arrived within about the last one. */
  get isReachable(): boolean {
    return this.#intervalsWithoutUsableEcho < reportsPerTimeout;
  }

  get shortage(): Shortage | undefined {
    return this.reportsArrive ? this.report?.space?.shortage : undefined;
  }

  /** Whether entries reach the peer's disk. */
  get canStore(): boolean {
    return this.echoesArrive && (this.report?.diskPendingMs ?? 0) <= this.#timeoutMs;
  }

  /** Whether a *timely* echo, which takes less than a third of an election timeout, arrived within about the last. */
  get wasTimelyLately(): boolean {
    return this.#intervalsWithoutTimelyEcho < reportsPerTimeout;
  }

  /** Whether a timely echo arrived within the last two intervals, so that none is overdue or late. */
  get isTimelyNow(): boolean {
    return this.#intervalsWithoutTimelyEcho <= normalSilentIntervals;
  }

  /** Whether the link shows no sign of a fault: it is timely now, and its last echo was below `slowThresholdMs`. */
  get isFastNow(): boolean {
    return this.isTimelyNow && this.#wasLastEchoFast;
  }

  /** Whether the peer has failed to respond in time for at least a whole election timeout. */
  get hasTimedOut(): boolean {
    return this.#intervalsWithoutTimelyEcho >= reportsPerTimeout + normalSilentIntervals;
  }

  /** The peer's Unix time, if it reports that. */
  wallMsAt(hostMs: number): number | undefined {
    const wallMs = this.reportsArrive ? this.report?.wallMs : undefined;
    return wallMs === undefined ? undefined : wallMs + hostMs - this.#receivedMs;
  }

  /** Records a report. `ownLinkMs` is this member's round-trip time to a majority. */
  receive(report: HealthReport, hostMs: number, ownLinkMs: number): void {
    this.#lastRoundTripMs = report.echoMs > 0 ? Math.max(0, hostMs - report.echoMs - report.echoDelayMs) : 0;
    this.#longestRoundTripMs = Math.max(this.#longestRoundTripMs, this.#lastRoundTripMs);
    if (report.echoMs > 0 && report.echoMs !== this.report?.echoMs) {
      this.#intervalsWithoutEcho = 0;
      // If both members are slow to reach a majority, the whole network is slow, so the thresholds are raised.
      const baselineMs = slownessRatio * Math.min(ownLinkMs, report.linkMs);
      if (this.#lastRoundTripMs < Math.max(baselineMs, this.#timeoutMs)) this.#intervalsWithoutUsableEcho = 0;
      if (this.#lastRoundTripMs < Math.max(baselineMs, this.#timeoutMs / 3)) this.#intervalsWithoutTimelyEcho = 0;
      this.#wasLastEchoFast = this.#lastRoundTripMs < Math.max(baselineMs, slowThresholdMs(this.#timeoutMs));
    }
    this.report = report;
    this.#receivedMs = hostMs;
    this.#intervalsWithoutReport = 0;
    this.peakLatencyMs = Math.max(this.peakLatencyMs, report.diskMs + report.linkMs);
  }

  /** The fields with which a report to the peer acknowledges the peer's latest report. */
  echo(hostMs: number): Pick<HealthReport, 'echoMs' | 'echoDelayMs'> {
    return { echoMs: this.report?.sentMs ?? 0, echoDelayMs: Math.round(hostMs - this.#receivedMs) };
  }

  endInterval(): void {
    this.#intervalsWithoutReport++;
    this.#intervalsWithoutEcho++;
    this.#intervalsWithoutUsableEcho++;
    this.#intervalsWithoutTimelyEcho++;
    const overdueMs = ((this.#intervalsWithoutEcho - normalSilentIntervals) * this.#timeoutMs) / reportsPerTimeout;
    this.roundTripMs = Math.min(this.#timeoutMs, Math.max(this.#longestRoundTripMs, this.#lastRoundTripMs, overdueMs));
    this.#longestRoundTripMs = 0;
    this.peakLatencyMs *= peakDecay;
    this.isReportRequested = false;
    this.shortageIntervals = this.report?.space?.shortage === undefined ? 0 : this.shortageIntervals + 1;
    this.disk.add(this.reportsArrive ? (this.report?.diskMs ?? 0) : 0);
    this.link.add(this.echoesArrive ? this.roundTripMs : 0);
  }
}
