/** WebAssembly that checks the order of a pack's records, and sums them. Keeps S2. */
import { add, below, type Code, leave, not, repeat, type Scope, set, steps, store, when } from '../../base/wasm.ts';
import { SIZE_BYTES } from '../../store/record-pack.ts';
import { VERSION_KEY_BYTES } from '../version-record.ts';
import { comparing, loadBig } from './bytes-code.ts';
import { addingHash } from './hash-code.ts';
import { RESULTS } from './memory.ts';

/** Takes the pack in [at, end). Returns where the key of its last record begins, or 0 if keys do not ascend. `RESULTS`: the sum's lanes. */
export function sumCode(scope: Scope): Code {
  const { at, end } = scope.parameters('at', 'end');
  const { start, before, ascends, ...sum } = scope.variables('start', 'before', 'ascends', 'a', 'b', 'c', 'd');
  const lanes = [sum.a, sum.b, sum.c, sum.d] as const;
  const length = VERSION_KEY_BYTES;
  return steps(
    repeat(
      [
        set(before, start),
        set(start, add(at, SIZE_BYTES)),
        set(at, add(at, loadBig(at))),
        when(
          before,
          comparing(scope, ascends, { start: before, length }, { start, length }),
          when(not(ascends), leave(0)),
        ),
        addingHash(scope, start, at, lanes),
      ],
      below(at, end),
    ),
    ...lanes.map((lane, i) => store(4 * i, RESULTS, lane)),
    leave(start),
  );
}
