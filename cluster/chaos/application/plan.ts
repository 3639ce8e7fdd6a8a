/**
 * Decides which fault comes next and which kind of lock it is aimed at, and whether every kind has been hit. The first
 * selected fault of holders is required: it finds the most bugs, so it must hit each kind.
 */
import { Prng } from '../../../src/base/prng.ts';
import { count, describeKind, type Kind, type Kinds } from './kinds.ts';
import { type Fault, isHolderFault, quote } from './options.ts';

export interface Turn {
  readonly fault: Fault;
  /** Whether it is for a kind that the required fault has not hit. It has no effect if none of those is held. */
  readonly isRequired: boolean;
  /** For this turn alone. Its choices must not depend on timing, so that a seed repeats them. */
  readonly prng: Prng;
}

const listedKindsMax = 5;
/** A hit shows a missing fence only if it falls between a read and a write, which about a third do. */
const convincingHits = 5;

export class Plan {
  /** Undefined if only faults of members are selected. Any of those may then hit a kind. */
  readonly requiredFault: Fault | undefined;
  readonly #faults: readonly Fault[];
  readonly #kinds: Kinds;
  readonly #seed: bigint;
  readonly #order: Prng;
  /** Each fault has its turn before any is repeated. */
  #remaining: Fault[];
  #requiredTurns = 0;
  #otherTurns = 0;
  #hasMissed = false;

  /** `faults` has those of holders first. */
  constructor(faults: readonly Fault[], kinds: Kinds, seed: bigint) {
    this.requiredFault = faults.find(isHolderFault);
    this.#faults = faults;
    this.#kinds = kinds;
    this.#seed = seed;
    this.#order = new Prng(seed, 'faults');
    this.#remaining = faults.slice(1);
  }

  /** The kinds that keep the run from passing. */
  get notHit(): readonly Kind[] {
    const faults = this.requiredFault === undefined ? this.#faults : [this.requiredFault];
    return this.#kinds.all.filter(({ hits }) => !faults.some((fault) => fault in hits));
  }

  /** The kinds that are not hit come first. After a miss, another fault has its turn, so that they cannot delay all. */
  next(): Turn {
    const isFirst = this.#requiredTurns + this.#otherTurns === 0;
    if (this.requiredFault !== undefined && this.notHit.length > 0 && !this.#hasMissed) {
      this.#hasMissed = true;
      const prng = new Prng(this.#seed, `required ${this.#requiredTurns++}`);
      return { fault: this.requiredFault, isRequired: true, prng };
    }
    this.#hasMissed = false;
    if (this.#remaining.length === 0) this.#remaining = [...this.#faults];
    const [fault] = isFirst ? this.#faults : this.#remaining.splice(this.#order.below(this.#remaining.length), 1);
    return { fault: fault as Fault, isRequired: false, prng: new Prng(this.#seed, `round ${this.#otherTurns++}`) };
  }

  /** The kinds of which the turn may hit any: those that had the fewest attempts of its fault, and then of all. */
  targets({ fault, isRequired }: Turn): readonly Kind[] {
    const ofFault = ({ attempts }: Kind): number => attempts[fault] ?? 0;
    const ofAll = ({ attempts }: Kind): number => Object.values(attempts).reduce((sum, each) => sum + each, 0);
    return least(least(isRequired ? this.notHit : this.#kinds.all, ofFault), ofAll);
  }

  /** Call it for the kind whose holder was found, or for each target if none was. */
  addAttempt({ fault }: Turn, kind: Kind): void {
    count(kind.attempts, fault);
  }

  addHit({ fault }: Turn, kind: Kind): void {
    count(kind.hits, fault);
    this.#hasMissed = false;
  }

  /** Says which kinds were hit too seldom to reveal a missing fence reliably. Undefined if there are none. */
  describeFewHits(): string | undefined {
    const fault = this.requiredFault;
    const few = this.#kinds.all.filter(({ hits }) => fault !== undefined && (hits[fault] ?? 0) < convincingHits);
    if (few.length === 0) return undefined;
    const names = few.slice(0, listedKindsMax).map(describeKind).join(', ');
    const remedy = `raise --minutes, or concentrate on one with --fault=${fault} and --lock`;
    return `${fault} hit ${names} fewer than ${convincingHits} times, which can miss a write without a fence; ${remedy}`;
  }

  /** Why the run cannot pass, with the remedy. Undefined if every selected kind was hit. */
  describeGap(): string | undefined {
    const { notHit, requiredFault } = this;
    const [unmatched] = this.#kinds.unmatched;
    if (unmatched !== undefined) {
      return `no lock matched --lock=${quote(unmatched)}; give the start of its name, with any namespace, or raise --minutes`;
    }
    if (notHit.length === 0) return undefined;
    const listed = notHit.slice(0, listedKindsMax);
    const names = listed.map((kind) => `${describeKind(kind)} (${describeUse(kind)})`).join(', ');
    const more = notHit.length > listed.length ? ` and ${notHit.length - listed.length} more` : '';
    const remedies = [
      requiredFault === undefined ? 'add a fault of holders to --fault' : 'raise --minutes',
      `make the application take ${notHit.length === 1 ? 'it' : 'them'} more often`,
      ...(more === '' ? [] : ["make names that differ only in an ID one kind, as with --lock='user/*'"]),
      `or use --skip-lock=${quote(listed.map(({ pattern }) => pattern).join())}`,
    ];
    return `no ${requiredFault ?? 'fault'} hit ${names}${more}; ${remedies.join(', ')}`;
  }
}

export function describeUse({ acquisitions }: Pick<Kind, 'acquisitions'>): string {
  return acquisitions === 0 ? 'never held' : acquisitions === 1 ? 'held once' : `held ${acquisitions} times`;
}

function least(kinds: readonly Kind[], measure: (kind: Kind) => number): readonly Kind[] {
  const lowest = Math.min(...kinds.map(measure));
  return kinds.filter((kind) => measure(kind) === lowest);
}
