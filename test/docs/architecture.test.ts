/** Compares the diagram of the architecture with the source. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';
import { importsOf, readSources } from '../../scripts/tidy/source.ts';

test('the diagram has exactly the imports between folders that no longer path implies', () => {
  const uses = new Map<string, Set<string>>();
  for (const source of readSources(root, ['src'])) {
    const from = source.path.split('/')[1];
    for (const { target } of importsOf(source)) {
      const to = target?.split('/')[1] ?? from;
      if (to !== from) uses.set(from, (uses.get(from) ?? new Set()).add(to));
    }
  }
  const reaches = (from, to) => [...(uses.get(from) ?? [])].some((next) => next === to || reaches(next, to));
  const imports = [...uses].flatMap(([from, all]) =>
    [...all].filter((to) => ![...all].some((other) => reaches(other, to))).map((to) => `${from} ${to}`),
  );
  const page = readFileSync(join(root, 'docs/internals/architecture.md'), 'utf8');
  const arrows = [...page.matchAll(/(\w+) --> (.+)/g)].flatMap(([, from, all]) =>
    all.split(' & ').map((to) => `${from} ${to}`),
  );
  expect(arrows.sort()).toEqual(imports.sort());
});
