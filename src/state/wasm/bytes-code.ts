/** WebAssembly for big-endian numbers, for the order of keys, and for copies. */
import {
  add,
  and,
  below,
  type Code,
  choose,
  copyVector,
  differingBytes,
  type Int,
  increase,
  load,
  loadByte,
  not,
  or,
  repeat,
  rotateLeft,
  type Scope,
  set,
  steps,
  subtract,
  trailingZeros,
  type Variable,
  VECTOR_BYTES,
  when,
} from '../../base/wasm.ts';

/** The uint32 at `at + offset`. V8 reads it once. */
export function loadBig(at: Int, offset = 0): Code {
  const word = load(at, offset);
  return or(and(rotateLeft(word, 8), 0x00ff_00ff), and(rotateLeft(word, 24), 0xff00_ff00));
}

export interface Key {
  readonly start: Int;
  readonly length: Int;
}

/** Sets `isBelow`: whether `key` comes before `other`. */
export function comparing(scope: Scope, isBelow: Variable, key: Key, other: Key): Code {
  const { same, shortest, differing } = scope.variables('same', 'shortest', 'differing');
  const [at, otherAt] = [add(key.start, same), add(other.start, same)];
  return steps(
    set(isBelow, below(key.length, other.length)),
    set(shortest, choose(isBelow, key.length, other.length)),
    set(same, -VECTOR_BYTES),
    repeat(
      [increase(same, VECTOR_BYTES), set(differing, differingBytes(at, otherAt))],
      and(not(differing), below(add(same, VECTOR_BYTES), shortest)),
    ),
    // Without a difference, the zeros are 32.
    increase(same, trailingZeros(differing)),
    when(below(same, shortest), set(isBelow, below(loadByte(at), loadByte(otherAt)))),
  );
}

/** The same for two keys of one length, which a vector holds. */
export function comparingShort(scope: Scope, isBelow: Variable, start: Int, otherStart: Int, length: number): Code {
  const { same } = scope.variables('same');
  return steps(
    set(same, trailingZeros(or(differingBytes(start, otherStart), 1 << (length - 1)))),
    set(isBelow, below(loadByte(add(start, same)), loadByte(add(otherStart, same)))),
  );
}

/** Copies the bytes in [start, end), and up to two vectors more. */
export function copying(scope: Scope, start: Int, end: Int, to: Int): Code {
  const { source, shift } = scope.variables('source', 'shift');
  const target = add(source, shift);
  return steps(
    set(source, start),
    set(shift, subtract(to, start)),
    repeat(
      [copyVector(source, target, 0), copyVector(source, target, VECTOR_BYTES), increase(source, 2 * VECTOR_BYTES)],
      below(source, end),
    ),
  );
}
