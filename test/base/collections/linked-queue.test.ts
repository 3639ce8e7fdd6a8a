import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Linked, LinkedQueue } from '../../../src/base/collections/linked-queue.ts';

interface Item extends Linked<Item> {
  readonly id: number;
}

test('keeps the same order as a Set under random operations', async () => {
  const step = fc.tuple(fc.constantFrom('add', 'add', 'remove', 'take'), fc.nat(4));
  const trial = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    const items = [0, 1, 2, 3, 4].map((id): Item => ({ id }));
    const [queue, model] = [new LinkedQueue<Item>(), new Set<number>()];
    for (const [operation, id] of [...steps, ...items.map(() => ['take', 0] as const)]) {
      const [first = -1] = model;
      if (operation === 'take') expect(queue.take()?.id ?? -1).toBe(first);
      else queue[operation](items[id] as Item);
      if (operation === 'add') model.add(id);
      else model.delete(operation === 'take' ? first : id);
      expect(queue.isEmpty).toBe(model.size === 0);
    }
  });
  await fc.assert(trial, { numRuns: 300 });
});
