/** Generates a client's lease IDs, and recognizes them without storing them. A generated ID is never repeated. */
import { leaseSerialBits, teamOfLease, toTeamLease } from '../../proto/team.ts';
import type { Clock } from '../clock.ts';

/**
 * Multiplying by an odd number permutes the values of any width up to 63 bits, and scatters consecutive ones.
 * Multiplying by its inverse undoes that.
 */
const multiplier = 0x1e37_79b9_7f4a_7c15n;
const inverse = 0x71de_83e1_9937_733dn;

/** Members of leasehold and etcd generate larger IDs. Counters, process IDs and times in milliseconds are smaller. */
const generatedIdMin = 2n ** 44n;

/** Whether the ID is presumed to come from a member or a client library, which never generate it again. */
export function looksGenerated(id: bigint): boolean {
  return id >= generatedIdMin;
}

export class LeaseIds {
  readonly #clock: Clock;
  /** The number of the client's team, which is the top of its IDs. */
  readonly #team: number | undefined;
  /** The random start of the sequence, chosen at its first use. */
  #start: bigint | undefined;
  #count = 0n;

  constructor(clock: Clock, team?: number) {
    this.#clock = clock;
    this.#team = team;
  }

  /** Returns a positive 63-bit ID. Collisions between clients are negligible. */
  next(): bigint {
    const randomBits = (bits: number): bigint => BigInt(Math.floor(this.#clock.random() * 2 ** bits));
    this.#start ??= (randomBits(31) << 32n) | randomBits(32);
    const id = BigInt.asUintN(63, (this.#start + this.#count++) * multiplier);
    if (this.#team !== undefined) return toTeamLease(this.#team, id);
    return id !== 0n && teamOfLease(id) === undefined ? id : this.next();
  }

  /** Whether `next` has returned this ID. */
  includes(id: bigint): boolean {
    if (this.#start === undefined || id <= 0n || teamOfLease(id) !== this.#team) return false;
    const bits = this.#team === undefined ? 63 : leaseSerialBits;
    return BigInt.asUintN(bits, id * inverse - this.#start) < this.#count;
  }
}
