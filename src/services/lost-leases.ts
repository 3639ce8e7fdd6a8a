/**
 * Watches for leases that ran out although clients had renewed them through this member, and finds out what became of the client: it is
 * asked for a sign of life at once, as later it may run again. A stopped process and a cut line are both silent, but the host of the first
 * still acknowledges what is sent to it.
 */
import { endsMax, type NotedEnd, type Notes } from '../node/notes.ts';
import type { LeaseId } from '../state/command.ts';
import type { Line } from '../wire/transport.ts';
import type { HostClock } from './host-clock.ts';
import type { LastRenewal, LeaseCallers } from './lease-callers.ts';

/** `there`: it answered at once. `stopped`: its host took what was sent, it did not. `cut`: nothing arrived. `silent`: the last two. */
export type ClientState = 'unknown' | 'there' | 'closed' | 'stopped' | 'cut' | 'silent';

/** What a connection did when a lease ended; shared by all that ended then. */
export interface Sign {
  readonly line: Line | undefined;
  readonly askedMs: number;
  state: ClientState;
  /** When the client was heard again after a silence; 0 until then. */
  backMs: number;
  /** The kernel is being asked. */
  asks: boolean;
}

export interface LostLease {
  readonly end: NotedEnd;
  readonly endedMs: number;
  readonly renewal: LastRenewal;
  readonly sign: Sign;
}

/** Time for an answer to a ping. */
const answerMsMax = 1_000;
/** Then the kernel is asked, which answers once a second. */
const toldMsMax = 3 * answerMsMax;
/** Ends looked at in one step, and signs waited for. */
const endsPerLook = 10_000;
const signsMax = 10_000;

export class LostLeases {
  readonly #notes: Notes;
  readonly #callers: LeaseCallers;
  readonly #clock: HostClock;
  readonly #arrives: (ports: NonNullable<Line['ports']>) => Promise<boolean | undefined>;
  /** Rings beside that of the ends in `Notes`, so that a mass of them costs little. */
  readonly #renewals: (LastRenewal | undefined)[] = [];
  readonly #signsOfEnds: (Sign | undefined)[] = [];
  /** Those to be heard of, the oldest first. */
  #signs: Sign[] = [];
  /** The last of each connection. */
  readonly #ofLine = new WeakMap<Line, Sign>();
  /** Numbers of the next end to look at, and of the next one for `takeTold`. */
  #next = 0;
  #nextUntold = 0;

  constructor(
    notes: Notes,
    callers: LeaseCallers,
    clock: HostClock,
    arrives: (ports: NonNullable<Line['ports']>) => Promise<boolean | undefined>,
  ) {
    this.#notes = notes;
    this.#callers = callers;
    this.#clock = clock;
    this.#arrives = arrives;
  }

  /** Call it several times a second. */
  look(): void {
    const nowMs = this.#clock.nowMs();
    const { count } = this.#notes;
    const last = Math.min(count, this.#next + endsPerLook);
    for (; this.#next < last; this.#next++) this.#lookAt(this.#next, nowMs);
    this.#signs = this.#signs.slice(-signsMax).filter((sign) => this.#waits(sign, nowMs));
  }

  of(id: LeaseId): LostLease | undefined {
    return this.#lostAt(this.#notes.numberOf(id));
  }

  /** Renewed ones of whose clients all is known that will be known soon, each once: up to `countMax`, and the number of the others. */
  takeTold(countMax: number): { readonly told: readonly LostLease[]; readonly more: number } {
    const nowMs = this.#clock.nowMs();
    const told: LostLease[] = [];
    let more = 0;
    this.#nextUntold = Math.max(this.#nextUntold, this.#next - endsMax);
    for (; this.#nextUntold < this.#next; this.#nextUntold++) {
      const at = this.#nextUntold % endsMax;
      if (this.#renewals[at]?.caller.grants !== false) continue;
      if (this.#mayTell(this.#signsOfEnds[at] as Sign, nowMs)) break;
      const lost = told.length < countMax ? this.#lostAt(this.#nextUntold) : undefined;
      if (lost === undefined) more++;
      else told.push(lost);
    }
    return { told, more };
  }

  /** Resolves when the client's state is known, or will not be soon. */
  async settled({ sign }: LostLease): Promise<void> {
    while (this.#mayTell(sign, this.#clock.nowMs())) {
      await new Promise<void>((resolve) => this.#clock.after(50, resolve));
      this.look();
    }
  }

  /** The client's state is not known yet, but may be soon. */
  #mayTell({ line, state, askedMs }: Sign, nowMs: number): boolean {
    return line !== undefined && state === 'unknown' && nowMs - askedMs < toldMsMax;
  }

  #lookAt(number: number, nowMs: number): void {
    const id = this.#notes.expiredAt(number);
    const renewal = id === undefined ? undefined : this.#callers.lastRenewalOf(id);
    this.#renewals[number % endsMax] = renewal;
    this.#signsOfEnds[number % endsMax] = renewal && this.#signOf(renewal.caller.line, nowMs);
  }

  #lostAt(number: number): LostLease | undefined {
    if (number < 0 || number >= this.#next) return undefined;
    const end = this.#notes.endAt(number);
    const [renewal, sign] = [this.#renewals[number % endsMax], this.#signsOfEnds[number % endsMax]];
    if (end === undefined || renewal === undefined || sign === undefined) return undefined;
    return { end, endedMs: this.#clock.nowMs() - (this.#notes.nowMs - end.atMs), renewal, sign };
  }

  #signOf(line: Line | undefined, nowMs: number): Sign {
    const asked = line && this.#ofLine.get(line);
    if (asked !== undefined && nowMs - asked.askedMs < answerMsMax) return asked;
    const sign: Sign = { line, askedMs: nowMs, state: 'unknown', backMs: 0, asks: false };
    if (line === undefined) return sign;
    this.#ofLine.set(line, sign);
    if (this.#waits(sign, nowMs)) {
      line.ping();
      this.#signs.push(sign);
    }
    return sign;
  }

  /** Whether there is more to learn. */
  #waits(sign: Sign, nowMs: number): boolean {
    const { line, askedMs, state } = sign;
    if (line === undefined) return false;
    if (line.heardMs > askedMs) {
      if (state === 'unknown') sign.state = 'there';
      else sign.backMs = line.heardMs;
      return false;
    }
    if (line.closedMs !== undefined) {
      if (state === 'unknown') sign.state = 'closed';
      return false;
    }
    if (state === 'unknown' && !sign.asks && nowMs - askedMs >= answerMsMax) void this.#ask(sign, line);
    return true;
  }

  async #ask(sign: Sign, { ports }: Line): Promise<void> {
    sign.asks = true;
    const arrives = ports === undefined ? undefined : await this.#arrives(ports);
    sign.state = arrives === undefined ? 'silent' : arrives ? 'stopped' : 'cut';
  }
}
