/**
 * A list of backend operations in which new key versions are grouped into packs. They are unpacked only if iterated
 * individually.
 */
import type { BackendOp, BackendOps } from '../backend.ts';
import { RecordPack } from './record-pack.ts';
import { unpackRecords } from './version-pack.ts';

/** A run of consecutive operations. */
export interface OpsPart {
  /** The number of operations, counting each record of a pack. */
  readonly length: number;
  packed(): Iterable<BackendOp | RecordPack>;
}

export class PackedOps implements BackendOps {
  readonly length: number;
  readonly #parts: readonly OpsPart[];

  constructor(parts: readonly OpsPart[]) {
    this.#parts = parts;
    this.length = parts.reduce((sum, part) => sum + part.length, 0);
  }

  *packed(): Generator<BackendOp | RecordPack> {
    for (const part of this.#parts) yield* part.packed();
  }

  *[Symbol.iterator](): Generator<BackendOp> {
    for (const item of this.packed()) {
      if (item instanceof RecordPack) yield* unpackRecords([item]);
      else yield item;
    }
  }
}

export function toOpsPart(items: readonly (BackendOp | RecordPack)[]): OpsPart {
  const length = items.reduce((sum, item) => sum + (item instanceof RecordPack ? item.count : 1), 0);
  return { length, packed: () => items };
}
