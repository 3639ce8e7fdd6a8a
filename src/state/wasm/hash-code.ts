/**
 * WebAssembly for `addHash` of `base/hash.ts`. Four records begin together, each in a word of the vectors, as far as the shortest one
 * reaches. Then each goes on alone. Tests compare the sums with the original's.
 */
import {
  above,
  add,
  below,
  type Code,
  each,
  type Int,
  increase,
  load,
  loadByte,
  loadVector,
  multiply,
  not,
  pickWords,
  repeatWhile,
  rotateLeft,
  type Scope,
  set,
  shiftRight,
  steps,
  storeVector,
  type Variable,
  VECTOR_BYTES,
  vectorOf,
  xor,
} from '../../base/wasm.ts';
import { BEGUN } from './memory.ts';

export type Four<T> = readonly [T, T, T, T];

/** A round takes sixteen bytes. Each lane takes a word of them, and is mixed with the next lane by these numbers. */
const round = [
  { before: 0x85ebca6b, bits: 13, behind: 0x9e3779b1 },
  { before: 0xc2b2ae35, bits: 15, behind: 0x85ebca77 },
  { before: 0x27d4eb2f, bits: 17, behind: 0xc2b2ae3d },
  { before: 0x165667b1, bits: 19, behind: 0x27d4eb2f },
] as const;

/** `mix` for each lane in turn, with the next one, its word's index and its numbers. */
function mixing(
  lanes: Four<Variable>,
  mix: (lane: Variable, next: Variable, i: number, by: (typeof round)[number]) => Code,
): Code {
  return steps(...round.map((by, i) => mix(lanes[i] as Variable, lanes[(i + 1) % 4] as Variable, i, by)));
}

/** Hashes the first `bytes` of four records into `BEGUN`. `bytes`: a multiple of sixteen. */
export function beginningHashes(scope: Scope, starts: Four<Int>, lengths: Four<Int>, bytes: Int): Code {
  const { a, b, c, d } = scope.vectors('a', 'b', 'c', 'd');
  const { at } = scope.variables('at');
  const lanes = [a, b, c, d] as const;
  const { words, reading } = wordsAt(scope, starts, at);
  return steps(
    set(a, each.xor(vectorOf(0x2545f491), vectorOf(...lengths))),
    set(b, vectorOf(0x9e3779b9)),
    set(c, vectorOf(0x7f4a7c15)),
    set(d, each.xor(vectorOf(0x85157af5), vectorOf(...lengths))),
    set(at, 0),
    repeatWhile(
      below(at, bytes),
      reading,
      mixing(lanes, (lane, next, i, { before, bits, behind }) =>
        steps(
          set(lane, each.xor(lane, each.multiply(words[i] as Code, vectorOf(before)))),
          set(lane, each.multiply(each.add(each.rotateLeft(lane, bits), next), vectorOf(behind))),
        ),
      ),
      increase(at, VECTOR_BYTES),
    ),
    ...lanes.map((lane, i) => storeVector(VECTOR_BYTES * i, BEGUN, lane)),
  );
}

/** After `reading`, `words[i]` has word i of the sixteen bytes at `at` of each record. */
function wordsAt(scope: Scope, starts: Four<Int>, at: Int): { words: Four<Code>; reading: Code } {
  const { low, high, otherLow, otherHigh } = scope.vectors('low', 'high', 'otherLow', 'otherHigh');
  const zipping = (first: Int, second: Int, lower: Variable, upper: Variable): Code =>
    steps(
      set(upper, loadVector(add(first, at))),
      set(lower, pickWords(upper, loadVector(add(second, at)), [0, 4, 1, 5])),
      set(upper, pickWords(upper, loadVector(add(second, at)), [2, 6, 3, 7])),
    );
  const [firsts, seconds] = [
    [0, 1, 4, 5],
    [2, 3, 6, 7],
  ];
  return {
    reading: steps(zipping(starts[0], starts[1], low, high), zipping(starts[2], starts[3], otherLow, otherHigh)),
    words: [
      pickWords(low, otherLow, firsts),
      pickWords(low, otherLow, seconds),
      pickWords(high, otherHigh, firsts),
      pickWords(high, otherHigh, seconds),
    ],
  };
}

/** Ends a hash with the bytes in [start, end), and adds it to `sum`. `begun`: the offset of its word in the vectors of `BEGUN`. */
export function addingHash(scope: Scope, begun: Int, start: Int, end: Int, sum: Four<Variable>): Code {
  const { a, b, c, d, at } = scope.variables('a', 'b', 'c', 'd', 'at');
  const lanes = [a, b, c, d] as const;
  const finish = (lane: Variable, value: Int): Code =>
    steps(
      set(lane, value),
      set(lane, multiply(xor(lane, shiftRight(lane, 16)), 0x85ebca6b)),
      set(lane, multiply(xor(lane, shiftRight(lane, 13)), 0xc2b2ae35)),
      set(lane, xor(lane, shiftRight(lane, 16))),
    );
  return steps(
    ...lanes.map((lane, i) => set(lane, load(begun, BEGUN + VECTOR_BYTES * i))),
    set(at, start),
    repeatWhile(
      not(above(add(at, VECTOR_BYTES), end)),
      mixing(lanes, (lane, next, i, { before, bits, behind }) =>
        set(lane, multiply(add(rotateLeft(xor(lane, multiply(load(at, 4 * i), before)), bits), next), behind)),
      ),
      increase(at, VECTOR_BYTES),
    ),
    repeatWhile(
      below(at, end),
      set(a, multiply(add(rotateLeft(xor(a, loadByte(at)), 11), d), 0x9e3779b1)),
      set(c, multiply(xor(rotateLeft(add(c, a), 7), b), 0xc2b2ae3d)),
      increase(b, c),
      set(d, xor(rotateLeft(d, 5), a)),
      increase(at, 1),
    ),
    set(a, add(a, b, c, d)),
    ...[b, c, d].map((lane) => finish(lane, add(lane, a))),
    finish(a, add(a, b, c, d)),
    increase(sum[0], a),
    increase(sum[1], add(b, a)),
    increase(sum[2], add(c, a)),
    increase(sum[3], add(d, a)),
  );
}
