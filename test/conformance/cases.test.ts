/**
 * The index of the conformance list: every case from 1 on is looked at somewhere. A test that is named here is really in its file and is
 * not switched off.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { elsewhere, lastCase } from './cases.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const here = join(root, 'test/conformance');

/** The cases that the titles of a file of this folder begin with: `C8 …`, `C56, C58 …`. */
function casesIn(source: string): number[] {
  const titles = [...source.matchAll(/^(?:test|it)(?:\.each\([\s\S]*?\)\s*)?\(\s*['`]((?:C\d+, )*C\d+) /gm)];
  return titles.flatMap(([, numbers = '']) => [...numbers.matchAll(/C(\d+)/g)].map(([, number]) => Number(number)));
}

const own = new Set(
  readdirSync(here)
    .filter((name) => name.endsWith('.test.ts') && name !== 'cases.test.ts')
    .flatMap((name) => casesIn(readFileSync(join(here, name), 'utf8'))),
);
const all = Array.from({ length: lastCase }, (_, i) => i + 1);

test('every case is tested in this folder or elsewhere, and none in both', () => {
  const places = all.map((number) => [number, [own.has(number), number in elsewhere].filter(Boolean).length]);
  expect(places.filter(([, count]) => count !== 1)).toEqual([]);
  const known = new Set(all);
  for (const number of [...own, ...Object.keys(elsewhere)]) expect(known).toContain(Number(number));
});

test.each(Object.entries(elsewhere))('the tests named for C%s are there, and are run', (_, tests) => {
  for (const { file, title } of tests) {
    const source = readFileSync(join(root, file), 'utf8');
    const quoted = ["'", '`'].map((quote) => `(${quote}${title}${quote}`);
    const at = quoted.map((text) => source.replace(/\(\s+(?=['`])/g, '(').indexOf(text)).find((index) => index >= 0);
    expect(at, `${file}: ${title}`).toBeDefined();
    const line = source
      .replace(/\(\s+(?=['`])/g, '(')
      .slice(0, at)
      .split('\n')
      .at(-1);
    expect(line).toMatch(/^ *(test|it)(\.|$)/);
    expect(line).not.toMatch(/\.(skip|todo|only)\b/);
  }
});
