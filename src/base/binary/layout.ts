/** Declares binary headers, so that a writer and its reader share one set of offsets. */

/** The offset of each field, and the total `size`. */
export type Layout<Field extends string> = Readonly<Record<Field | 'size', number>>;

/** Places fields of the given widths in order, without padding. A field of width 0 marks a position. */
export function defineLayout<Field extends string>(widths: Record<Field, number> & { size?: never }): Layout<Field> {
  const offsets: [string, number][] = [];
  let size = 0;
  for (const [field, width] of Object.entries<number>(widths)) {
    offsets.push([field, size]);
    size += width;
  }
  return Object.fromEntries([...offsets, ['size', size]]) as Layout<Field>;
}
