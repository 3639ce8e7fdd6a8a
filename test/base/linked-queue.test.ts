import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Linked, LinkedQueue } from '../../src/base/linked-queue.ts';

interface Item extends Linked<Item> {
  readonly id: number;
}

test('a linked queue has the order of a Set, whatever is added, removed and taken', () => {
  const step = fc.tuple(fc.constantFrom('add', 'add', 'remove', 'take'), fc.nat(4));
  const trial = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    const items = [0, 1, 2, 3, 4].map((id): Item => ({ id }));
    const [queue, model] = [new LinkedQueue<Item>(), new Set<number>()];
    for (const [does, id] of [...steps, ...items.map(() => ['take', 0] as const)]) {
      const [first = -1] = model;
      if (does === 'take') expect(queue.take()?.id ?? -1).toBe(first);
      else queue[does](items[id] as Item);
      if (does === 'add') model.add(id);
      else model.delete(does === 'take' ? first : id);
      expect(queue.isEmpty).toBe(model.size === 0);
    }
  });
  fc.assert(trial, { numRuns: 300 });
});
