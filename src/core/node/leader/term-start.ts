/**
 * Decides how a leader begins its term (docs/decisions/0053). History can be lost only together with a leader, and the
 * next one cannot always know that. Every leader therefore first moves the revision up to the clock. In a *recovery*,
 * after a restore or a forced start, it waits before that until the holders of lost locks have given them up. So does
 * that of a new cluster which may be taking the place of another.
 *
 * A cluster with small revisions keeps them until it has evidence of a loss.
 * Invariants: S15 (revisions rise after a loss of history), S16 (a recovery waits for the TTLs), D5 (formats are
 * declared before use).
 */
import { skipDataFormat } from '../../../base/data-format.ts';
import type { Lessor } from '../../lessor/lessor.ts';
import type { Term } from '../../raft/entry.ts';
import { hasQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { encodeCommand, packCommands } from '../../store/commands/codec.ts';
import type { Origin, Skip } from '../../store/commands/command.ts';
import { recoveries } from '../../store/scalars.ts';
import type { Health } from '../health/health.ts';
import type { NodeOptions, RevisionOptions } from '../options.ts';
import type { Ports } from '../ports.ts';
import { clockRevision, clockRevisionMin, fixedSkip } from './clock-revision.ts';

/** A recovery waits for the longest TTL in the data, within these bounds. The lower one is a lock's default TTL. */
export const recoveryWaitMsMin = 15_000;
export const recoveryWaitMsMax = 60_000;
const progressIntervalMs = 5_000;
const newRevision = 1;

export class TermStart {
  readonly #options: RevisionOptions | undefined;
  readonly #origin: Origin;
  readonly #raft: Raft;
  readonly #ports: Ports;
  readonly #health: Health;
  /** The last term in which a skip was proposed. */
  #skippedTerm: Term = 0;
  #wait: { readonly term: Term; readonly endMs: number; reportAtMs: number } | undefined;

  constructor({ revisions, member, boot }: NodeOptions, raft: Raft, ports: Ports, health: Health) {
    this.#options = revisions;
    this.#origin = { member, boot, seq: 0 };
    this.#raft = raft;
    this.#ports = ports;
    this.#health = health;
  }

  /** Call on the leader in every turn. Proposes the skip if due, and returns whether other commands may follow. */
  advance(machine: StateMachine, hostMs: number): boolean {
    const command = this.#decide(machine, hostMs);
    if (command === undefined) return true;
    if (command === 'wait') return false;
    const payload = packCommands([encodeCommand({ origin: this.#origin, command })]);
    if (this.#raft.propose('commands', payload).type !== 'accepted') return false;
    this.#raft.requireLeaderCommit();
    this.#skippedTerm = this.#raft.term;
    return true;
  }

  #decide(machine: StateMachine, hostMs: number): Skip | 'wait' | undefined {
    const options = this.#options;
    const { term } = this.#raft;
    if (options === undefined || this.#skippedTerm === term) return undefined;
    if (machine.appliedTerm < term) return 'wait';
    const { revision, scalars } = machine;
    const recovery = scalars.get('recovery');
    const followsClock = revision > clockRevisionMin || scalars.get('origin') > 0;
    const isNew = revision === newRevision && options.startsAtClock;
    const hasLoss = recovery > 0 || isNew || (!followsClock && this.#hasEvidenceOfLoss(options));
    if (!(hasLoss || followsClock) || !this.#isSupported(machine, hasLoss)) return undefined;
    const waitMs = recovery > 0 ? options.recoveryWaitMs : isNew ? (options.newClusterWaitMs ?? 0) : 0;
    if (this.#isWaiting(waitMs, machine.lessor, hostMs)) return 'wait';
    if (recovery === recoveries.atChosenRevision) return { type: 'skip', revision };
    const clocksMs = this.#health.clocksMs();
    // A majority has reported after at most one report interval.
    if (!hasQuorum(this.#raft.configuration, (voter) => clocksMs.has(voter))) return 'wait';
    const target = clockRevision(revision, [...clocksMs.values()]);
    if (target === undefined) this.#ports.report({ type: 'unusableClocks', revision });
    const isAhead = target === undefined || target <= revision;
    return { type: 'skip', revision: isAhead ? revision + (hasLoss ? fixedSkip : 0) : target };
  }

  #hasEvidenceOfLoss({ isCopy }: RevisionOptions): boolean {
    for (const { report } of this.#health.peers.values()) if (report?.hasDiverged === true) return true;
    return isCopy();
  }

  /** Without a loss, the first skip waits until all members are upgraded, so that it shuts out none that is down. */
  #isSupported({ scalars }: StateMachine, hasLoss: boolean): boolean {
    const { peers } = this.#ports;
    if (scalars.get('format') >= skipDataFormat || peers.supportedFormat === undefined) return true;
    const { id, configuration } = this.#raft;
    const formatIfDown = hasLoss ? skipDataFormat : 0;
    return [...configuration.voters, ...configuration.learners].every(
      (member) => member === id || (peers.supportedFormat?.(member) ?? formatIfDown) >= skipDataFormat,
    );
  }

  /** Each leader waits anew, because it cannot tell how long its predecessor has. */
  #isWaiting(waitMs: number | undefined, lessor: Lessor, hostMs: number): boolean {
    const { term } = this.#raft;
    if (this.#wait?.term !== term) {
      this.#wait = { term, endMs: hostMs + (waitMs ?? defaultWaitMs(lessor)), reportAtMs: hostMs };
    }
    const leftMs = this.#wait.endMs - hostMs;
    if (leftMs > 0 && hostMs >= this.#wait.reportAtMs) {
      this.#wait.reportAtMs = hostMs + progressIntervalMs;
      this.#ports.report({ type: 'recoveryWait', leftMs });
    }
    return leftMs > 0;
  }
}

export function defaultWaitMs(lessor: Lessor): number {
  let longestMs = recoveryWaitMsMin;
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (lessor.isLive(slot)) longestMs = Math.max(longestMs, lessor.grantedMsAt(slot));
  }
  return Math.min(longestMs, recoveryWaitMsMax);
}
