/**
 * Shares the space among teams (docs/internals/space.md#teams). Each team has two accounts: one for its data, and one
 * for its leases, locks, jobs and partitions. All that belongs to no team has two more. As the space fills, the largest
 * account is refused first, and the rest stays for the smaller ones.
 * Invariants: A4 (one team's data never stops another's locks).
 */
import { byteString } from '../../../base/bytes.ts';
import { isCoordinationKey } from '../../../proto/coordination-key.ts';
import { teamOfLease } from '../../../proto/team.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Command, LeaseId, TxnOp } from '../../store/commands/command.ts';
import { leaseQuotaBytes } from '../../store/quota.ts';
import type { KeyUsage, Owner } from '../../store/team-usage.ts';

/** An account may grow to this multiple of the free space. Alone, it thus stops at 90 %. */
const freeMultipleMax = 9;
/**
 * Commands in flight, or several accounts together, can use up the free space. This part of the limit is therefore
 * divided among the coordination accounts, which get it even beyond the limit.
 */
const guaranteedRatio = 0.05;

export interface TeamSize {
  /** Empty for all that belongs to no team. */
  readonly team: string;
  readonly dataBytes: number;
  readonly coordinationBytes: number;
  /** By how much the larger of the two accounts may still grow. */
  readonly roomBytes: number;
}

/** The accounts at one moment. */
export class Shares {
  readonly #machine: StateMachine;
  readonly #limitBytes: number;
  readonly #measure: keyof KeyUsage;
  readonly #usedBytes: number;

  /** History counts unless it is compacted automatically. */
  constructor(machine: StateMachine, limitBytes: number, countsHistory: boolean) {
    const { teamUsage, lessor, users } = machine;
    this.#machine = machine;
    this.#limitBytes = limitBytes;
    this.#measure = countsHistory ? 'retainedBytes' : 'liveBytes';
    this.#usedBytes = countsHistory ? teamUsage.retainedBytes + lessor.sizeBytes + users.sizeBytes : machine.liveBytes;
  }

  /** Whether every account may grow by `bytes`, which is known without a look at the command. */
  isAmple(bytes: number): boolean {
    return bytes <= this.#roomBytes(this.#usedBytes);
  }

  /** Each account to which the command adds anything is charged all of its `bytes`. */
  judge(command: Command, bytes: number): 'guaranteed' | 'within' | 'exceeded' {
    const added = { data: new Set<Owner>(), coordination: new Set<Owner>() };
    this.#findAccounts(command, added);
    const dataSizes = [...added.data].map((owner) => owner.data[this.#measure]);
    const coordinationSizes = [...added.coordination].map((owner) => this.#coordinationBytes(owner));
    const largest = Math.max(...dataSizes, ...coordinationSizes);
    // Users and roles have no account, so that an operator can still withdraw a file.
    if (largest < 0) return 'within';
    const guaranteedBytes = (guaranteedRatio * this.#limitBytes) / (this.#machine.teamUsage.teams.size + 1);
    if (dataSizes.length === 0 && largest + bytes <= guaranteedBytes) return 'guaranteed';
    return bytes <= this.#roomBytes(largest) ? 'within' : 'exceeded';
  }

  /** By name. */
  sizes(): readonly TeamSize[] {
    const { teams, others } = this.#machine.teamUsage;
    const owners = [['', others] as const, ...teams].sort(([a], [b]) => (a < b ? -1 : 1));
    return owners.map(([team, owner]) => {
      const [dataBytes, coordinationBytes] = [owner.data[this.#measure], this.#coordinationBytes(owner)];
      const roomBytes = Math.floor(this.#roomBytes(Math.max(dataBytes, coordinationBytes)));
      return { team, dataBytes, coordinationBytes, roomBytes: Math.min(Math.max(0, roomBytes), 2 ** 52) };
    });
  }

  /** What an account adds is also taken from the free space. */
  #roomBytes(accountBytes: number): number {
    return (freeMultipleMax * (this.#limitBytes - this.#usedBytes) - accountBytes) / (freeMultipleMax + 1);
  }

  #coordinationBytes({ number, coordination }: Owner): number {
    const { lessor, teamUsage } = this.#machine;
    const leases =
      number === undefined
        ? teamUsage.teams.values().reduce((left, team) => left - lessor.countOfTeam(team.number), lessor.count)
        : lessor.countOfTeam(number);
    return coordination[this.#measure] + leases * leaseQuotaBytes;
  }

  #findAccounts(op: Command | TxnOp, added: Record<'data' | 'coordination', Set<Owner>>): void {
    if (op.type === 'put') {
      const key = byteString(op.key);
      added[isCoordinationKey(key) ? 'coordination' : 'data'].add(this.#machine.teamUsage.ownerOf(key));
    } else if (op.type === 'grant') added.coordination.add(this.#ownerOfLease(op.id));
    else if (op.type === 'txn') {
      for (const { id } of op.leases ?? []) added.coordination.add(this.#ownerOfLease(id));
      for (const branch of [op.success, op.failure]) for (const inner of branch) this.#findAccounts(inner, added);
    }
  }

  #ownerOfLease(id: LeaseId): Owner {
    const { teams, others } = this.#machine.teamUsage;
    const number = teamOfLease(id);
    return teams.values().find((team) => team.number === number) ?? others;
  }
}
