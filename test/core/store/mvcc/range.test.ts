/** Sorted ranges with a limit. */
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { KeyValue } from '../../../../src/core/store/commands/outcome.ts';
import { MachineDriver, put, range, text } from '../../state/support/commands.ts';

test('a limited range is a prefix of the unlimited one for every sort order', () => {
  const prng = new Prng(7, 'sorted ranges');
  const machine = new StateMachine();
  const driver = new MachineDriver(machine);
  for (let i = 0; i < 300; i++) driver.do(put(`k${prng.below(120)}`, `${prng.below(9)}`));
  const read = (more: object): { kvs: readonly KeyValue[]; more: boolean; count: number } => {
    const result = machine.range({ ...range('k', 'l'), ...more });
    if (result.type !== 'range') throw new Error('rejected');
    return result;
  };
  for (const sortTarget of ['key', 'version', 'create', 'mod', 'value'] as const) {
    for (const sortOrder of ['none', 'ascend', 'descend'] as const) {
      for (const maxCreateRevision of [0, 100]) {
        const options = { sortTarget, sortOrder, maxCreateRevision };
        const all = read(options);
        const names = all.kvs.map(({ key }) => text(key));
        for (const limit of [1, 2, 15, 16, 17, names.length, names.length + 1]) {
          const some = read({ ...options, limit });
          // Without a sort order or filter, etcd sorts only limit + 1 keys.
          if (sortOrder !== 'none' || maxCreateRevision !== 0) {
            expect(some.kvs.map(({ key }) => text(key))).toEqual(names.slice(0, limit));
          }
          expect([some.more, some.count]).toEqual([names.length > limit, all.count]);
        }
      }
    }
  }
});
