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

type Change = Pick<VersionContent, 'modRevision' | 'sub'>;

/** Plain data, in shared memory: a thread that gets it copies none. */
export interface VersionRun extends SortedPlaces {
  /** In the order of history; `base` is added to these too. */
  readonly places: Uint32Array;
  /** Parallel to `places`: 1 if the version is the first change of its revision, else 0. */
  readonly startsRevision: Uint8Array;
  /** From this index on, no change is missing between two versions. */
  readonly wholeFrom: number;
}

/** Room grows in few steps, as V8 leaves what is given up for long. Untouched memory costs nothing. */
const roomMin = 64;
const roomGrowth = 16;

export class RunBuilder {
  #places = new Uint32Array(0) as Uint32Array;
  #startsRevision = new Uint8Array(0) as Uint8Array;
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
    this.#startsRevision[at] = change.sub === 0 ? 1 : 0;
    if (!this.#follows(change)) this.#wholeFrom = at;
    this.#revision = change.modRevision;
    this.#sub = change.sub;
  }

  #follows({ modRevision, sub }: Change): boolean {
    return sub === 0 ? modRevision === this.#revision + 1 : modRevision === this.#revision && sub === this.#sub + 1;
  }

  /** Ends the run. `room` as for `KeySort`. Each step yields its work, counted in small records. */
  *sorting(blocks: Blocks, room: SharedArrayBuffer): Generator<number, VersionRun> {
    const count = this.#count;
    const places = this.#places.subarray(0, count);
    const startsRevision = this.#startsRevision.subarray(0, count);
    const sorted = new Uint32Array(roomFor(4 * count), 0, count);
    if (!(yield* new StretchSort(blocks, places).sorting(sorted))) {
      yield* passing(0, count, (from, to) => sorted.set(places.subarray(from, to), from));
      yield* new KeySort(blocks, sorted, room).sorting();
    }
    return runAt({ places, startsRevision, wholeFrom: this.#wholeFrom, sorted }, 0);
  }

  #grow(): void {
    const length = Math.max(roomMin, roomGrowth * this.#places.length);
    const room = roomFor(5 * length);
    const [places, startsRevision] = [new Uint32Array(room, 0, length), new Uint8Array(room, 4 * length, length)];
    places.set(this.#places);
    startsRevision.set(this.#startsRevision);
    this.#places = places;
    this.#startsRevision = startsRevision;
  }
}

/** All runs are made here, so that V8 sees one shape. For the same reason `base` has a sign. */
export function runAt(
  { places, startsRevision, wholeFrom, sorted }: Omit<VersionRun, 'base'>,
  base: Place,
): VersionRun {
  return { places, startsRevision, wholeFrom, sorted, base: base | 0 };
}

/** Memory that is free when nobody holds the run any more. */
export function bytesOfRun({ places, startsRevision, sorted }: VersionRun): number {
  return places.byteLength + startsRevision.byteLength + sorted.byteLength;
}
