/**
 * Versions that follow each other in an image, with what a load must know of them before any key does: their order in history, and that of
 * their keys. Both are found on the thread that has just read them. `key-merge.ts` joins the runs.
 */
import { passing } from '../base/passes.ts';
import { roomFor } from './block.ts';
import type { Blocks, Place } from './blocks.ts';
import type { SortedPlaces } from './key-merge.ts';
import { KeySort } from './key-sort.ts';
import type { VersionContent } from './key-version.ts';
import { StretchSort } from './stretch-sort.ts';
import { BEGINS } from './version-marks.ts';
import type { Written } from './wasm/fast-packs.ts';

type Change = Pick<VersionContent, 'modRevision' | 'sub'>;

/** Plain data, in shared memory: a thread that gets it copies none. */
export interface VersionRun extends SortedPlaces {
  /** In the order of history; `base` is added to these too. */
  readonly places: Uint32Array;
  /** By the same indexes, as `version-marks.ts` has them. */
  readonly marks: Uint16Array;
  /**
   * By the indexes of `sorted`. A version is fresh if it is known to be a first put without a lease, and of another key than the one before
   * it. This is then its key's length, else 0.
   */
  readonly fresh: Uint8Array;
  /** From this index on, no change is missing between two versions. */
  readonly wholeFrom: number;
}

/** Room grows in few steps, as V8 leaves what is given up for long. Untouched memory costs nothing. */
const roomMin = 64;
const roomGrowth = 16;

export class RunBuilder {
  #places = new Uint32Array(0) as Uint32Array;
  #marks = new Uint16Array(0) as Uint16Array;
  #count = 0;
  #wholeFrom = 0;
  #revision = 0;
  #sub = 0;

  get count(): number {
    return this.#count;
  }

  add(place: Place, change: Change): void {
    const at = this.#count++;
    if (at === this.#places.length) this.#grow();
    this.#places[at] = place;
    this.#marks[at] = change.sub === 0 ? BEGINS : 0;
    if (!this.#follows(change)) this.#wholeFrom = at;
    this.#endWith(change);
  }

  /** The same for many, of which these are the first and the last. */
  addAll({ places, marks, wholeFrom }: Written, first: Change, last: Change): void {
    const at = this.#count;
    this.#count += places.length;
    while (this.#count > this.#places.length) this.#grow();
    this.#places.set(places, at);
    this.#marks.set(marks, at);
    if (wholeFrom > 0 || !this.#follows(first)) this.#wholeFrom = at + wholeFrom;
    this.#endWith(last);
  }

  #follows({ modRevision, sub }: Change): boolean {
    return sub === 0 ? modRevision === this.#revision + 1 : modRevision === this.#revision && sub === this.#sub + 1;
  }

  #endWith({ modRevision, sub }: Change): void {
    this.#revision = modRevision;
    this.#sub = sub;
  }

  /** Ends the run. `room` as for `KeySort`. Each step yields its work, counted in small records. */
  *sorting(blocks: Blocks, room: SharedArrayBuffer): Generator<number, VersionRun> {
    const count = this.#count;
    const places = this.#places.subarray(0, count);
    const marks = this.#marks.subarray(0, count);
    const memory = roomFor(5 * count);
    const [sorted, fresh] = [new Uint32Array(memory, 0, count), new Uint8Array(memory, 4 * count, count)];
    if (!(yield* new StretchSort(blocks, places, marks).sorting(sorted, fresh))) {
      yield* passing(0, count, (from, to) => sorted.set(places.subarray(from, to), from));
      yield* new KeySort(blocks, sorted, room).sorting();
    }
    return runAt({ places, marks, wholeFrom: this.#wholeFrom, sorted, fresh }, 0);
  }

  #grow(): void {
    const length = Math.max(roomMin, roomGrowth * this.#places.length);
    const room = roomFor(6 * length);
    const [places, marks] = [new Uint32Array(room, 0, length), new Uint16Array(room, 4 * length, length)];
    places.set(this.#places);
    marks.set(this.#marks);
    this.#places = places;
    this.#marks = marks;
  }
}

/** All runs are made here, so that V8 sees one shape. For the same reason `base` has a sign. */
export function runAt({ places, marks, wholeFrom, sorted, fresh }: Omit<VersionRun, 'base'>, base: Place): VersionRun {
  return { places, marks, wholeFrom, sorted, fresh, base: base | 0 };
}

/** Memory that is free when nobody holds the run any more. */
export function bytesOfRun({ places, marks, sorted, fresh }: VersionRun): number {
  return places.byteLength + marks.byteLength + sorted.byteLength + fresh.byteLength;
}
