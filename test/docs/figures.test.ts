/** The README repeats the headline figures of the performance page. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';

/** The rows of the first two tables after the heading, without the ratio. */
function rowsAfter(page: string, heading: string) {
  const [, text] = readFileSync(join(root, page), 'utf8').split(`\n## ${heading}\n`);
  const tables = text.match(/(^\|.*\n)+/gm).slice(0, 2);
  return tables.flatMap((table) => table.trimEnd().split('\n')).map((row) => row.split('|').slice(1, 6).join('|'));
}

test("the README's figures for locks are those of the performance page", () => {
  const rows = rowsAfter('README.md', 'Performance');
  expect(rows).toHaveLength(10);
  expect(rows).toEqual(rowsAfter('docs/PERFORMANCE.md', 'Locks from Node.js'));
});
