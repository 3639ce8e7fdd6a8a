/** WebAssembly that checks the order of a pack's records, and sums them. Keeps S2. */
import {
  add,
  and,
  below,
  type Code,
  choose,
  type Int,
  increase,
  leave,
  not,
  repeat,
  type Scope,
  set,
  steps,
  store,
  subtract,
  type Variable,
  VECTOR_BYTES,
  when,
} from '../../base/wasm.ts';
import { SIZE_BYTES } from '../../store/record-pack.ts';
import { VERSION_KEY_BYTES } from '../version-record.ts';
import { comparingShort, loadBig } from './bytes-code.ts';
import { addingHash, beginningHashes, type Four } from './hash-code.ts';
import { RESULTS } from './memory.ts';

/** Takes the pack in [at, end). Returns where the key of its last record begins, or 0 if keys do not ascend. `RESULTS`: the sum's lanes. */
export function sumCode(scope: Scope): Code {
  const { at, end } = scope.parameters('at', 'end');
  const { start, before, ascends, hashed, begun } = scope.variables('start', 'before', 'ascends', 'hashed', 'begun');
  const lanes = fourOf(scope);
  return steps(
    repeat(
      [
        when(not(begun), beginningFour(scope, at, end, hashed)),
        set(before, start),
        set(start, add(at, SIZE_BYTES)),
        set(at, add(at, loadBig(at))),
        when(before, comparingShort(scope, ascends, before, start, VERSION_KEY_BYTES), when(not(ascends), leave(0))),
        addingHash(scope, begun, add(start, hashed), at, lanes),
        set(begun, and(add(begun, 4), VECTOR_BYTES - 1)),
      ],
      below(at, end),
    ),
    ...lanes.map((lane, i) => store(4 * i, RESULTS, lane)),
    leave(start),
  );
}

/** Begins the hashes of the next four records, and sets `hashed` to the bytes of each that they have. One behind `end` has no bytes. */
function beginningFour(scope: Scope, at: Int, end: Int, hashed: Variable): Code {
  const [starts, lengths] = [fourOf(scope), fourOf(scope)];
  const { next } = scope.variables('next');
  const finding = starts.map((start, i) => {
    const length = lengths[i] as Variable;
    return steps(
      set(start, add(next, SIZE_BYTES)),
      set(length, 0),
      when(below(next, end), set(length, subtract(loadBig(next), SIZE_BYTES)), increase(next, add(length, SIZE_BYTES))),
      set(hashed, choose(below(length, hashed), length, hashed)),
    );
  });
  return steps(
    set(next, at),
    set(hashed, -1),
    ...finding,
    set(hashed, and(hashed, -VECTOR_BYTES)),
    beginningHashes(scope, starts, lengths, hashed),
  );
}

function fourOf(scope: Scope): Four<Variable> {
  const { a, b, c, d } = scope.variables('a', 'b', 'c', 'd');
  return [a, b, c, d];
}
