/**
 * WebAssembly for `addHash` of `base/hash.ts`. Four records are hashed together, each in a word of the vectors. Only the rounds that the
 * shortest one lacks are taken record by record. Tests compare the sums with the original's.
 */
import {
  above,
  add,
  and,
  below,
  type Code,
  choose,
  each,
  type Int,
  increase,
  load,
  loadByte,
  loadVector,
  multiply,
  pickWords,
  repeatWhile,
  rotateLeft,
  type Scope,
  set,
  steps,
  type Variable,
  VECTOR_BYTES,
  vectorOf,
  when,
  withWord,
  wordOf,
  xor,
} from '../../base/wasm.ts';

export type Four<T> = readonly [T, T, T, T];

/** A round takes sixteen bytes. Each lane takes a word of them, and is mixed with the next lane by these numbers. */
const round = [
  { before: 0x85ebca6b, bits: 13, behind: 0x9e3779b1 },
  { before: 0xc2b2ae35, bits: 15, behind: 0x85ebca77 },
  { before: 0x27d4eb2f, bits: 17, behind: 0xc2b2ae3d },
  { before: 0x165667b1, bits: 19, behind: 0x27d4eb2f },
] as const;

/** Four records. One that is missing has no bytes. */
export interface Records {
  readonly starts: Four<Int>;
  readonly lengths: Four<Int>;
}

/** Adds their hashes to the words of `sum`. */
export function addingHashes(scope: Scope, records: Records, sum: Four<Variable>): Code {
  const { a, b, c, d, lengths } = scope.vectors('a', 'b', 'c', 'd', 'lengths');
  const lanes = [a, b, c, d] as const;
  const folded = (lane: Variable, bits: number): Code => each.xor(lane, each.shiftRight(lane, bits));
  const finish = (lane: Variable, value: Code): Code =>
    steps(
      set(lane, value),
      set(lane, times(folded(lane, 16), 0x85ebca6b)),
      set(lane, times(folded(lane, 13), 0xc2b2ae35)),
      set(lane, folded(lane, 16)),
    );
  const hashes = [a, each.add(b, a), each.add(c, a), each.add(d, a)];
  const isThere = each.below(vectorOf(0), lengths);
  return steps(
    set(lengths, vectorOf(...records.lengths)),
    set(a, each.xor(vectorOf(0x2545f491), lengths)),
    set(b, vectorOf(0x9e3779b9)),
    set(c, vectorOf(0x7f4a7c15)),
    set(d, each.xor(vectorOf(0x85157af5), lengths)),
    mixingRounds(scope, records, lanes),
    mixingLastBytes(scope, records, lengths, lanes),
    set(a, each.add(...lanes)),
    ...[b, c, d].map((lane) => finish(lane, each.add(lane, a))),
    finish(a, each.add(...lanes)),
    ...sum.map((lane, i) => set(lane, each.add(lane, each.and(hashes[i] as Code, isThere)))),
  );
}

function times(words: Code, factor: number): Code {
  return each.multiply(words, vectorOf(factor));
}

/** Sets `most` to the one of the values that `beats` the others. */
function finding(most: Variable, beats: typeof below, values: readonly Int[]): Code {
  return steps(...values.map((value, i) => set(most, i === 0 ? value : choose(beats(value, most), value, most))));
}

/** `mix` for each lane in turn, with the next one, its word's index and its numbers. */
function mixing(
  lanes: Four<Variable>,
  mix: (lane: Variable, next: Variable, i: number, by: (typeof round)[number]) => Code,
): Code {
  return steps(...round.map((by, i) => mix(lanes[i] as Variable, lanes[(i + 1) % 4] as Variable, i, by)));
}

function hasRound(at: Int, end: Int): Code {
  return below(add(at, VECTOR_BYTES - 1), end);
}

function mixingRounds(scope: Scope, { starts, lengths }: Records, lanes: Four<Variable>): Code {
  const { at, shortest } = scope.variables('at', 'shortest');
  const { words, reading } = wordsAt(scope, starts, at);
  const together = mixing(lanes, (lane, next, i, { before, bits, behind }) =>
    steps(
      set(lane, each.xor(lane, times(words[i] as Code, before))),
      set(lane, times(each.add(each.rotateLeft(lane, bits), next), behind)),
    ),
  );
  return steps(
    set(at, 0),
    finding(shortest, below, lengths),
    repeatWhile(hasRound(at, shortest), reading, together, increase(at, VECTOR_BYTES)),
    ...starts.map((start, word) => mixingAlone(scope, add(start, at), add(start, lengths[word] as Int), lanes, word)),
  );
}

/** The rounds in [start, end) of the record that has this word of the vectors. */
function mixingAlone(scope: Scope, start: Int, end: Int, vectors: Four<Variable>, word: number): Code {
  const { a, b, c, d, at } = scope.variables('a', 'b', 'c', 'd', 'at');
  const lanes = [a, b, c, d] as const;
  const alone = mixing(lanes, (lane, next, i, { before, bits, behind }) =>
    set(lane, multiply(add(rotateLeft(xor(lane, multiply(load(at, 4 * i), before)), bits), next), behind)),
  );
  return when(
    hasRound(start, end),
    ...vectors.map((vector, i) => set(lanes[i] as Variable, wordOf(vector, word))),
    set(at, start),
    repeatWhile(hasRound(at, end), alone, increase(at, VECTOR_BYTES)),
    ...vectors.map((vector, i) => set(vector, withWord(vector, word, lanes[i] as Variable))),
  );
}

/** The bytes that fill no round. A record that has fewer than another keeps its words meanwhile. `lengths`: as a vector. */
function mixingLastBytes(scope: Scope, records: Records, lengths: Code, [a, b, c, d]: Four<Variable>): Code {
  const { at, end } = scope.variables('at', 'end');
  const { mixed, hasByte } = scope.vectors('mixed', 'hasByte');
  const byteOf = (i: 0 | 1 | 2 | 3): Code =>
    loadByte(add(records.starts[i], and(records.lengths[i], -VECTOR_BYTES), at));
  const change = (lane: Variable, value: Code): Code => set(lane, each.choose(hasByte, value, lane));
  const counts = records.lengths.map((length) => and(length, VECTOR_BYTES - 1));
  return steps(
    set(at, 0),
    finding(end, above, counts),
    repeatWhile(
      below(at, end),
      set(hasByte, each.below(vectorOf(at), each.and(lengths, vectorOf(VECTOR_BYTES - 1)))),
      set(mixed, each.xor(a, vectorOf(byteOf(0), byteOf(1), byteOf(2), byteOf(3)))),
      change(a, times(each.add(each.rotateLeft(mixed, 11), d), 0x9e3779b1)),
      change(c, times(each.xor(each.rotateLeft(each.add(c, a), 7), b), 0xc2b2ae3d)),
      change(b, each.add(b, c)),
      change(d, each.xor(each.rotateLeft(d, 5), a)),
      increase(at, 1),
    ),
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
