/** WebAssembly for the two hashes of a version. Tests compare each with its original. */
import {
  above,
  add,
  and,
  below,
  type Code,
  type Int,
  increase,
  load,
  loadByte,
  multiply,
  not,
  or,
  repeatWhile,
  rotateLeft,
  type Scope,
  set,
  shiftLeft,
  shiftRight,
  steps,
  subtract,
  type Variable,
  xor,
} from '../../base/wasm.ts';

export type Lanes = readonly [Variable, Variable, Variable, Variable];

/** As `addHash` of `base/hash.ts`, for the bytes in [start, end). */
export function addingHash(scope: Scope, start: Int, end: Int, lanes: Lanes): Code {
  const { a, b, c, d, at } = scope.variables('a', 'b', 'c', 'd', 'at');
  const mix = (lane: Variable, offset: number, before: number, bits: number, next: Int, behind: number): Code =>
    set(lane, multiply(add(rotateLeft(xor(lane, multiply(load(at, offset), before)), bits), next), behind));
  const finish = (lane: Variable, value: Int): Code =>
    steps(
      set(lane, value),
      set(lane, multiply(xor(lane, shiftRight(lane, 16)), 0x85ebca6b)),
      set(lane, multiply(xor(lane, shiftRight(lane, 13)), 0xc2b2ae35)),
      set(lane, xor(lane, shiftRight(lane, 16))),
    );
  return steps(
    set(a, xor(0x2545f491, subtract(end, start))),
    set(b, 0x9e3779b9),
    set(c, 0x7f4a7c15),
    set(d, xor(0x85157af5, subtract(end, start))),
    set(at, start),
    repeatWhile(
      not(above(add(at, 16), end)),
      mix(a, 0, 0x85ebca6b, 13, b, 0x9e3779b1),
      mix(b, 4, 0xc2b2ae35, 15, c, 0x85ebca77),
      mix(c, 8, 0x27d4eb2f, 17, d, 0xc2b2ae3d),
      mix(d, 12, 0x165667b1, 19, a, 0x27d4eb2f),
      increase(at, 16),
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
    increase(lanes[0], a),
    increase(lanes[1], add(b, a)),
    increase(lanes[2], add(c, a)),
    increase(lanes[3], add(d, a)),
  );
}

/** Sets `hash` as `hashKey` of `base/key-hash.ts` does. */
export function hashingKey(scope: Scope, hash: Variable, start: Int, length: Int, seed: Int): Code {
  const { a, b, c, d, at, word } = scope.variables('a', 'b', 'c', 'd', 'at', 'word');
  const mix = (sum: Variable, other: Variable, bits: number): Code =>
    steps(increase(sum, other), set(other, xor(rotateLeft(other, bits), sum)));
  const round = steps(
    mix(a, b, 5),
    set(a, rotateLeft(a, 16)),
    mix(c, d, 8),
    mix(a, d, 7),
    mix(c, b, 13),
    set(c, rotateLeft(c, 16)),
  );
  const taking = (value: Int): Code => steps(set(word, value), set(d, xor(d, word)), round, set(a, xor(a, word)));
  const lastBytes = and(load(at), subtract(shiftLeft(1, shiftLeft(and(length, 3), 3)), 1));
  return steps(
    set(a, seed),
    set(b, xor(seed, -1)),
    set(c, xor(0x6c796765, a)),
    set(d, xor(0x74656462, b)),
    set(at, start),
    repeatWhile(below(at, add(start, and(length, ~3))), taking(load(at)), increase(at, 4)),
    taking(or(lastBytes, shiftLeft(length, 24))),
    set(c, xor(c, 0xff)),
    round,
    round,
    round,
    set(hash, xor(b, d)),
  );
}
