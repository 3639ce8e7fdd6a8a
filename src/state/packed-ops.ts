/** Operations on the image whose new versions are in packs. These are taken apart only for a reader that needs it. */
import type { ImageOp, ImageOps } from '../store/image.ts';
import { RecordPack } from '../store/record-pack.ts';
import { unpacked } from './version-pack.ts';

/** Some neighbouring operations. */
export interface OpsPart {
  /** Each record of a pack counts. */
  readonly length: number;
  packed(): Iterable<ImageOp | RecordPack>;
}

/** Several parts in sequence. */
export class PackedOps implements ImageOps {
  readonly length: number;
  readonly #parts: readonly OpsPart[];

  constructor(parts: readonly OpsPart[]) {
    this.#parts = parts;
    this.length = parts.reduce((sum, part) => sum + part.length, 0);
  }

  *packed(): Generator<ImageOp | RecordPack> {
    for (const part of this.#parts) yield* part.packed();
  }

  *[Symbol.iterator](): Generator<ImageOp> {
    for (const piece of this.packed()) {
      if (piece instanceof RecordPack) yield* unpacked([piece]);
      else yield piece;
    }
  }
}

export function partOf(pieces: readonly (ImageOp | RecordPack)[]): OpsPart {
  const length = pieces.reduce((sum, piece) => sum + (piece instanceof RecordPack ? piece.count : 1), 0);
  return { length, packed: () => pieces };
}
