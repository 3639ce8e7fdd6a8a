/**
 * Sorts the application's locks into kinds, and counts the faults that hit each. A kind is a type of lock with a
 * pattern of names, and stands for one piece of the application's code.
 */
import { jobKeyPrefix } from '../../../src/proto/coordination-key.ts';
import type { LockMode } from '../../../src/proto/lock-key.ts';
import { beginsWith, patternOf, widerPatterns } from './names.ts';
import type { Fault, Selection } from './options.ts';
import type { ProbedPoint } from './probe-files.ts';

export type LockType = 'lock' | 'read lock' | 'semaphore' | 'election' | 'job' | 'partitions';

/** A lock as the application knows it. */
export interface Subject {
  readonly type: LockType;
  /** With the namespace. For a job or a partition, it is the name of the job or the group. */
  readonly name: string;
  /** The name in its keys. */
  readonly lock: string;
}

/** A place in the code of a Node.js application where a pause can reveal a missing fence (probe-points.ts). */
export interface PausePoint extends Pick<ProbedPoint, 'id' | 'place' | 'mayWrite' | 'order' | 'afterMs'> {
  isRepeated: boolean;
  isHit: boolean;
  /** It needs a second pause, which ends while the next holder is at the same point. */
  needsOverlap?: boolean;
  /** The longest wait in which no holder reached it. */
  missed?: 'briefly' | 'long';
}

export interface Kind {
  readonly type: LockType;
  readonly pattern: string;
  acquisitions: number;
  /** How often each fault was aimed at it. */
  readonly attempts: Partial<Record<Fault, number>>;
  /** How often each fault took effect while a copy held it. */
  readonly hits: Partial<Record<Fault, number>>;
  readonly points: PausePoint[];
}

/** If more patterns than this differ in one word only, that word is taken for an ID. */
const siblingsMax = 20;
/** Further names get the pattern `*`. */
const kindsMax = 1_000;
const pointsMax = 100;
const jobLock = new RegExp(`^(.*?)${jobKeyPrefix}([^/]*)$`, 's');
const partitionLock = /^(.*?)partitions:([^/]*)\/\d+\/\d+$/s;
const typesByMode = { exclusive: 'lock', shared: 'read lock', semaphore: 'semaphore' } as const;

export function subjectOf(lock: string, mode: LockMode['kind'], isElection: boolean): Subject {
  if (isElection) return { type: 'election', name: lock, lock };
  const partition = partitionLock.exec(lock);
  const [, namespace, escaped] = partition ?? jobLock.exec(lock) ?? [];
  if (escaped === undefined) return { type: typesByMode[mode], name: lock, lock };
  const name = namespace + escaped.replaceAll('%2F', '/').replaceAll('%25', '%');
  return { type: partition === null ? 'job' : 'partitions', name, lock };
}

export function describeKind({ type, pattern }: Pick<Kind, 'type' | 'pattern'>): string {
  return `the ${type} ${JSON.stringify(pattern)}`;
}

export function count(counts: Kind['hits'], fault: Fault, added = 1): void {
  counts[fault] = (counts[fault] ?? 0) + added;
}

export function addPoint({ points }: Kind, point: PausePoint): void {
  const known = points.find(({ id }) => id === point.id);
  if (known !== undefined) {
    known.isRepeated ||= point.isRepeated;
    known.isHit ||= point.isHit;
  } else if (points.length < pointsMax) points.push(point);
}

export class Kinds {
  readonly #selection: Selection;
  /** By `describeKind`. */
  readonly #kinds = new Map<string, Kind>();
  readonly #merged = new Map<string, Kind>();
  readonly #unmatched: Set<string>;
  #cache = new WeakMap<Subject, Kind | undefined>();

  constructor(selection: Selection) {
    this.#selection = selection;
    this.#unmatched = new Set(selection.only);
  }

  /** The selected kinds, oldest first. */
  get all(): readonly Kind[] {
    return [...this.#kinds.values()];
  }

  /** The kinds that were formed because many names differed in one word. */
  get merged(): readonly Kind[] {
    return this.all.filter((kind) => this.#merged.has(describeKind(kind)));
  }

  /** The prefixes of `only` that no lock has had. */
  get unmatched(): readonly string[] {
    return [...this.#unmatched];
  }

  /** Adds the kind if it is new. Undefined if the lock is not selected. */
  of(subject: Subject): Kind | undefined {
    if (!this.#cache.has(subject)) {
      const kind = this.#classify(subject);
      this.#cache.set(subject, kind);
    }
    return this.#cache.get(subject);
  }

  #classify({ type, name, lock }: Subject): Kind | undefined {
    const { only, skipped } = this.#selection;
    const matches = (prefix: string): boolean => beginsWith(name, prefix) || beginsWith(lock, prefix);
    const prefixes = only.filter(matches);
    if (skipped.some(matches) || (only.length > 0 && prefixes.length === 0)) return undefined;
    for (const prefix of prefixes) this.#unmatched.delete(prefix);
    const pattern = prefixes.find((prefix) => prefix.includes('*')) ?? patternOf(name);
    const known = this.#kinds.get(describeKind({ type, pattern }));
    if (known !== undefined) return known;
    const wider = widerPatterns(pattern);
    const merged = wider.map((each) => this.#merged.get(describeKind({ type, pattern: each }))).find(Boolean);
    if (merged !== undefined) return merged;
    if (this.#kinds.size >= kindsMax) return this.#merge(type, '*', []);
    for (const each of wider) {
      const siblings = this.all.filter((kind) => kind.type === type && widerPatterns(kind.pattern).includes(each));
      if (siblings.length >= siblingsMax) return this.#merge(type, each, siblings);
    }
    return this.#ensure(type, pattern);
  }

  #ensure(type: LockType, pattern: string): Kind {
    const kind = { type, pattern, acquisitions: 0, attempts: {}, hits: {}, points: [] };
    return this.#kinds.getOrInsert(describeKind(kind), kind);
  }

  #merge(type: LockType, pattern: string, parts: readonly Kind[]): Kind {
    const whole = this.#ensure(type, pattern);
    this.#merged.set(describeKind(whole), whole);
    for (const part of parts) {
      this.#kinds.delete(describeKind(part));
      whole.acquisitions += part.acquisitions;
      for (const field of ['attempts', 'hits'] as const) {
        for (const [fault, added] of Object.entries(part[field])) count(whole[field], fault as Fault, added);
      }
      for (const point of part.points) addPoint(whole, point);
      this.#cache = new WeakMap();
    }
    return whole;
  }
}
