/**
 * Moves the revision up to the clock, so that fencing tokens exceed those of any other history of the cluster
 * (docs/internals/recovery.md).
 *
 * History can be lost only together with a leader, and the next one cannot always know that. So every leader begins its
 * term with a skip. If it does know of a loss, the same entry begins the wait for old locks.
 *
 * A recovered cluster also skips before a lock if it has not done so for a few seconds. The cluster that it replaces
 * may boot again and skip too, and a fenced database would then reject our holders until our next election.
 * Invariants: S15 (revisions rise after a loss of history), S16 (a recovery waits for the TTLs), S17 (a recovered
 * cluster has the highest tokens).
 */
import type { Term } from '../../raft/entry.ts';
import { hasQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { encodeCommand, packCommands } from '../../store/commands/codec.ts';
import type { Command, Origin } from '../../store/commands/command.ts';
import { skippedRevisionMax } from '../../store/mvcc/revision.ts';
import { recoveries } from '../../store/scalars.ts';
import type { Health } from '../health/health.ts';
import type { NodeOptions, RevisionOptions } from '../options.ts';
import type { Ports } from '../ports.ts';
import type { Recovery } from '../recovery.ts';
import { chooseClockMs, clockRevisionMin, distanceAhead, doClocksAgree, revisionAt } from './clock-revision.ts';

const newRevision = 1;
/** A token of a recovered cluster is at most this far behind the clock. */
const tokenLagMsMax = 3_000;
/** For this long after its start, a leader that has two different clocks waits for a third. */
const startupMs = 5_000;
/** How far a clock that no other confirms may be ahead of the member's last write before its start. */
const downtimeMsMax = 30 * 86_400_000;
/** How far such a clock may jump while the member runs, and how much faster than the monotonic one it may run. */
const clockStepMsMax = 60_000;
const clockRateMax = 1.01;

export class Skips {
  readonly #options: RevisionOptions | undefined;
  readonly #origin: Origin;
  readonly #raft: Raft;
  readonly #ports: Ports;
  readonly #health: Health;
  readonly #recovery: Recovery;
  #last: { readonly term: Term; readonly hostMs: number } = { term: 0, hostMs: 0 };
  /** The latest Unix time that was plausible at `hostMs`. */
  #plausible: { readonly wallMs: number; readonly hostMs: number };

  constructor({ revisions, member, boot }: NodeOptions, raft: Raft, ports: Ports, health: Health, recovery: Recovery) {
    this.#options = revisions;
    this.#origin = { member, boot, seq: 0 };
    this.#raft = raft;
    this.#ports = ports;
    this.#health = health;
    this.#recovery = recovery;
    this.#plausible = { wallMs: (revisions?.lastWriteMs ?? Number.POSITIVE_INFINITY) + downtimeMsMax, hostMs: 0 };
  }

  /**
   * Call on the leader in every turn. Proposes a skip if one is due, and returns whether other commands may follow.
   * `isLockWaiting` tells whether one of those puts a lock's key.
   */
  proposeIfDue(machine: StateMachine, hostMs: number, isLockWaiting: () => boolean): boolean {
    if (this.#options === undefined) return true;
    const { term } = this.#raft;
    if (this.#last.term === term) {
      const isLagging = machine.scalars.get('recoveryRevision') > 0 && hostMs - this.#last.hostMs > tokenLagMsMax;
      return !(isLagging && isLockWaiting()) || this.#propose(this.#catchUp(machine, hostMs), hostMs);
    }
    if (machine.appliedTerm < term) return false;
    const commands = this.#beginTerm(this.#options, machine, hostMs);
    return commands !== undefined && this.#propose(commands, hostMs);
  }

  /** Returns undefined while the clocks are not known yet. */
  #beginTerm({ startsAtClock }: RevisionOptions, machine: StateMachine, hostMs: number): Command[] | undefined {
    const { revision, scalars } = machine;
    const isLoss = this.#recovery.isPending(machine);
    const isChosen = scalars.get('recovery') === recoveries.atChosenRevision;
    // Tests that need small revisions keep them, unless tokens would repeat.
    const staysSmall = !startsAtClock && revision < clockRevisionMin && (!isLoss || isChosen);
    if (staysSmall && !isLoss) return [];
    const clocksMs = this.#gatherClocks(hostMs);
    if (clocksMs === undefined) return undefined;
    const isNew = revision === newRevision;
    const clockMs = this.#chooseClock(revision, clocksMs, hostMs, isLoss || isNew);
    let target = clockMs === undefined || staysSmall ? revision : revisionAt(clockMs, revision);
    // The lost history went on from our revision, so a clock that is not ahead of it cannot get us past that history.
    if (target <= revision && (isLoss || isNew) && !isChosen) target = revision + distanceAhead(revision, clocksMs);
    // A skip beyond this limit would be ignored altogether, and tokens would repeat.
    target = Math.min(target, skippedRevisionMax);
    const skip: Command = { type: 'skip', revision: Math.max(target, revision) };
    const wait = this.#recovery.planWait(machine, isNew);
    const timeMs = Math.ceil(clockMs ?? Math.max(0, ...clocksMs));
    return wait === undefined ? [skip] : [skip, { type: 'beginWait', ...wait, timeMs }];
  }

  #catchUp({ revision }: StateMachine, hostMs: number): Command[] {
    const clockMs = chooseClockMs(revision, [...this.#health.clocksMs().values()], this.#plausibleMs(hostMs));
    const target = clockMs === undefined ? revision : revisionAt(clockMs, revision);
    return target > revision ? [{ type: 'skip', revision: target }] : [];
  }

  /** Returns the clocks of at least a majority, or undefined until they have reported. */
  #gatherClocks(hostMs: number): number[] | undefined {
    const clocks = this.#health.clocksMs();
    const { configuration } = this.#raft;
    if (!hasQuorum(configuration, (voter) => clocks.has(voter))) return undefined;
    const clocksMs = [...clocks.values()];
    // Members that start together connect within moments, and two clocks that differ do not show which is wrong.
    const isComplete = configuration.voters.every((voter) => clocks.has(voter));
    return isComplete || hostMs > startupMs || doClocksAgree(clocksMs) ? clocksMs : undefined;
  }

  /** `mustRise` means that history is known to be lost, so that no clock is too late. */
  #chooseClock(revision: number, clocksMs: readonly number[], hostMs: number, mustRise: boolean): number | undefined {
    const latestMs = chooseClockMs(revision, clocksMs, 'mustRise');
    const clockMs = mustRise ? latestMs : chooseClockMs(revision, clocksMs, this.#plausibleMs(hostMs));
    if (clockMs !== undefined) this.#plausible = { wallMs: clockMs + clockStepMsMax, hostMs };
    else this.#ports.report({ type: latestMs === undefined ? 'unusableClocks' : 'unconfirmedClock', revision });
    return clockMs;
  }

  #plausibleMs(hostMs: number): number {
    return this.#plausible.wallMs + (hostMs - this.#plausible.hostMs) * clockRateMax;
  }

  #propose(commands: readonly Command[], hostMs: number): boolean {
    if (commands.length > 0) {
      const payload = packCommands(commands.map((command) => encodeCommand({ origin: this.#origin, command })));
      if (this.#raft.propose('commands', payload).type !== 'accepted') return false;
      this.#raft.requireLeaderCommit();
    }
    this.#last = { term: this.#raft.term, hostMs };
    return true;
  }
}
