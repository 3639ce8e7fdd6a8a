/**
 * Decides which fault comes next and which kind of lock it is aimed at, and whether every kind has been hit. The first
 * selected fault of holders is required: it finds the most bugs, so it must hit each kind. If it is a pause and there
 * is a check, it must hit each pause point too.
 */

import { Prng } from '../../../src/base/prng.ts';
import { shellWord } from '../../../src/base/shell.ts';
import type { Target, Wanted } from './aim.ts';
import { count, describeKind, type Kind, type Kinds, type PausePoint } from './kinds.ts';
import { type Fault, isHolderFault } from './options.ts';

export interface Turn {
  readonly fault: Fault;
  /** Whether it is for a kind that the required fault has yet to hit. It has no effect if none of those is held. */
  readonly isRequired: boolean;
  /** For this turn alone. Its choices must not depend on timing, so that a seed repeats them. */
  readonly prng: Prng;
}

const listedKindsMax = 5;
/** Without a probe, a pause falls between a read and a write only by chance. So a frequent kind needs more hits. */
const unprobedHits = 5;
const oftenAcquisitions = 10;
/** A kind needs no more hits at points than this. */
const pointHitsMax = 20;
/** A kind that this many required turns in a row have missed no longer prolongs the run. */
const missesMax = 5;

export class Plan {
  /** Undefined if only faults of members are selected. Any of those may then hit a kind. */
  readonly requiredFault: Fault | undefined;
  readonly #faults: readonly Fault[];
  readonly #kinds: Kinds;
  readonly #seed: bigint;
  readonly #order: Prng;
  readonly #seeksLostUpdates: boolean;
  readonly #unprobed = new Set<Kind>();
  /** Those of the required fault since its last hit. */
  readonly #misses = new Map<Kind, number>();
  /** Each fault has its turn before any is repeated. */
  #remaining: Fault[];
  #requiredTurns = 0;
  #otherTurns = 0;
  #hasMissed = false;

  /** `faults` has those of holders first. */
  constructor(faults: readonly Fault[], kinds: Kinds, seed: bigint, hasCheck = false) {
    this.requiredFault = faults.find(isHolderFault);
    this.#seeksLostUpdates = hasCheck && this.requiredFault === 'pause-holder';
    this.#faults = faults;
    this.#kinds = kinds;
    this.#seed = seed;
    this.#order = new Prng(seed, 'faults');
    this.#remaining = faults.slice(1);
  }

  /** The kinds that keep the run from passing. */
  get notHit(): readonly Kind[] {
    return this.#kinds.all.filter((kind) => this.#hitsNeeded(kind) > 0);
  }

  /** The number of required hits that are still likely to succeed. The run continues for them after `--minutes`. */
  get hitsLeft(): number {
    const kinds = this.notHit.filter((kind) => this.requiredFault !== undefined && this.#missesOf(kind) < missesMax);
    return kinds.reduce((sum, kind) => sum + this.#hitsNeeded(kind), 0);
  }

  /**
   * The kinds that are not hit come first. After a miss, another fault has its turn, so that they cannot delay all,
   * unless the time is over.
   */
  next(isTimeOver = false): Turn {
    const isFirst = this.#requiredTurns + this.#otherTurns === 0;
    if (this.requiredFault !== undefined && this.notHit.length > 0 && (isTimeOver || !this.#hasMissed)) {
      this.#hasMissed = true;
      const prng = new Prng(this.#seed, `required ${this.#requiredTurns++}`);
      return { fault: this.requiredFault, isRequired: true, prng };
    }
    this.#hasMissed = false;
    if (this.#remaining.length === 0) this.#remaining = [...this.#faults];
    const [fault] = isFirst ? this.#faults : this.#remaining.splice(this.#order.below(this.#remaining.length), 1);
    return { fault: fault as Fault, isRequired: false, prng: new Prng(this.#seed, `round ${this.#otherTurns++}`) };
  }

  /**
   * What the turn may hit. A required turn takes the kinds that it has missed least. Any other takes those that had the
   * fewest attempts of its fault, and then of all.
   */
  targets({ fault, isRequired }: Turn): Wanted {
    const ofFault = ({ attempts }: Kind): number => attempts[fault] ?? 0;
    const ofAll = ({ attempts }: Kind): number => Object.values(attempts).reduce((sum, each) => sum + each, 0);
    const kinds = isRequired
      ? least(this.notHit, (kind) => this.#missesOf(kind))
      : least(least(this.#kinds.all, ofFault), ofAll);
    return new Map(kinds.map((kind) => [kind, isRequired ? this.#pointsLeft(kind) : []]));
  }

  /** Call it for the kind whose holder was found. */
  addAttempt({ fault, isRequired }: Turn, kind: Kind): void {
    count(kind.attempts, fault);
    if (isRequired) this.#misses.set(kind, this.#missesOf(kind) + 1);
  }

  addHit({ fault }: Turn, kind: Kind, { isProbed = true, point, request }: Partial<Target> = {}): void {
    count(kind.hits, fault);
    this.#hasMissed = false;
    if (fault !== this.requiredFault) return;
    this.#misses.delete(kind);
    if (point !== undefined) {
      // Nothing has been read at the first point, and the runs of a job do not follow each other closely.
      const mayOverlap = point !== kind.points[0] && kind.type !== 'job' && request?.lock.hadContenders === true;
      point.needsOverlap = mayOverlap && !point.isHit;
      point.isHit = true;
    }
    if (!isProbed) this.#unprobed.add(kind);
  }

  /** Call it for a target that no holder has reached. A point is then no longer required, but a kind is. */
  addAbsence({ fault, isRequired }: Turn, kind: Kind, points: readonly PausePoint[], wait: 'briefly' | 'long'): void {
    for (const point of points) point.missed = wait;
    if (points.length > 0) {
      this.#hasMissed = false;
      return;
    }
    count(kind.attempts, fault);
    if (isRequired) this.#misses.set(kind, this.#missesOf(kind) + missesMax);
  }

  /** Names the kinds that have more points than are required. */
  describeExcess(): readonly string[] {
    return this.#kinds.all
      .filter((kind) => countHitPoints(kind) >= pointHitsMax && kind.points.some(isAwaited))
      .map((kind) => `${describeKind(kind)} was paused at only ${countHitPoints(kind)} of its points; raise --minutes`);
  }

  /** Why the run cannot pass, with the remedy. Undefined if every selected kind was hit. */
  describeGap(): string | undefined {
    const { notHit, requiredFault } = this;
    const [unmatched] = this.#kinds.unmatched;
    if (unmatched !== undefined) {
      return `no lock matched --lock=${shellWord(unmatched)}; give the start of its name, with any namespace, or raise --minutes`;
    }
    if (notHit.length === 0) return undefined;
    const listed = notHit.slice(0, listedKindsMax);
    const names = listed
      .map((kind) => `${describeKind(kind)} (${describeUse(kind)}${this.#describeProgress(kind)})`)
      .join(', ');
    const more = notHit.length > listed.length ? ` and ${notHit.length - listed.length} more` : '';
    const remedies = [
      requiredFault === undefined ? 'add a fault of holders to --fault' : 'raise --minutes',
      `make the application take ${notHit.length === 1 ? 'it' : 'them'} more often`,
      ...(more === '' ? [] : ["make names that differ only in an ID one kind, as with --lock='user/*'"]),
      `or use --skip-lock=${shellWord(listed.map(({ pattern }) => pattern).join())}`,
    ];
    const fault = requiredFault ?? 'fault';
    const subject = listed.some((kind) => this.#hitsOf(kind) > 0) ? `${fault} has yet to` : `no ${fault}`;
    return `${subject} hit ${names}${more}; ${remedies.join(', ')}`;
  }

  #describeProgress(kind: Kind): string {
    const hits = this.#hitsOf(kind);
    return hits === 0 ? '' : `, ${hits} of ${hits + this.#hitsNeeded(kind)} hits`;
  }

  #hitsOf({ hits }: Kind): number {
    const faults = this.requiredFault === undefined ? this.#faults : [this.requiredFault];
    return faults.reduce((sum, fault) => sum + (hits[fault] ?? 0), 0);
  }

  #hitsNeeded(kind: Kind): number {
    const needsMore = this.#seeksLostUpdates && this.#unprobed.has(kind) && kind.acquisitions >= oftenAcquisitions;
    const atPoints = Math.min(this.#pointsLeft(kind).length, pointHitsMax - countHitPoints(kind));
    return Math.max(0, (needsMore ? unprobedHits : 1) - this.#hitsOf(kind), atPoints);
  }

  #pointsLeft({ points }: Kind): readonly PausePoint[] {
    return this.#seeksLostUpdates ? points.filter(isAwaited) : [];
  }

  #missesOf(kind: Kind): number {
    return this.#misses.get(kind) ?? 0;
  }
}

/** A point that turns out to be in a loop gets a long wait after a brief one. */
function isAwaited({ isHit, needsOverlap = false, isRepeated, missed }: PausePoint): boolean {
  return (!isHit || needsOverlap) && (missed === undefined || (missed === 'briefly' && isRepeated));
}

function countHitPoints({ points }: Kind): number {
  return points.filter(({ isHit }) => isHit).length;
}

export function describeUse({ acquisitions }: Pick<Kind, 'acquisitions'>): string {
  return acquisitions === 0 ? 'never held' : acquisitions === 1 ? 'held once' : `held ${acquisitions} times`;
}

function least(kinds: readonly Kind[], measure: (kind: Kind) => number): readonly Kind[] {
  const lowest = Math.min(...kinds.map(measure));
  return kinds.filter((kind) => measure(kind) === lowest);
}
