/** WebAssembly that checks the order of a pack's records, and sums them. Keeps S2. */
import {
  add,
  below,
  type Code,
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
  when,
  wordOf,
} from '../../base/wasm.ts';
import { SIZE_BYTES } from '../../store/record-pack.ts';
import { VERSION_KEY_BYTES } from '../version-record.ts';
import { comparingShort, loadBig } from './bytes-code.ts';
import { addingHashes, type Four } from './hash-code.ts';
import { RESULTS } from './memory.ts';

/** Takes the pack in [at, end). Returns where the key of its last record begins, or 0 if keys do not ascend. `RESULTS`: the sum's lanes. */
export function sumCode(scope: Scope): Code {
  const { at, end } = scope.parameters('at', 'end');
  const { last, ascends } = scope.variables('last', 'ascends');
  const { a, b, c, d } = scope.vectors('a', 'b', 'c', 'd');
  const sum = [a, b, c, d] as const;
  const [starts, lengths] = [fourOf(scope), fourOf(scope)];
  const finding = starts.map((start, i) => {
    const length = lengths[i] as Variable;
    return steps(
      set(start, add(at, SIZE_BYTES)),
      set(length, 0),
      when(
        below(at, end),
        when(last, comparingShort(scope, ascends, last, start, VERSION_KEY_BYTES), when(not(ascends), leave(0))),
        set(last, start),
        increase(at, loadBig(at)),
        set(length, subtract(at, start)),
      ),
    );
  });
  const total = (lane: Code): Code => add(wordOf(lane, 0), wordOf(lane, 1), wordOf(lane, 2), wordOf(lane, 3));
  return steps(
    repeat([...finding, addingHashes(scope, { starts, lengths }, sum)], below(at, end)),
    ...sum.map((lane, i) => store(4 * i, RESULTS, total(lane))),
    leave(last),
  );
}

function fourOf(scope: Scope): Four<Variable> {
  const { a, b, c, d } = scope.variables('a', 'b', 'c', 'd');
  return [a, b, c, d];
}
