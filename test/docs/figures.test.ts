/** The README repeats the headline figures of the performance page. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';

/** The rows of the tables in a section, without the ratio. */
function rowsOf(page: string, heading: string) {
  const sections = readFileSync(join(root, page), 'utf8').split('\n## ');
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  return section.match(/^\|.*/gm).map((row) => row.split('|').slice(1, 4).join('|'));
}

test("the README's figures for leases are those of the performance page", () => {
  const rows = rowsOf('README.md', 'Performance');
  expect(rows).toHaveLength(5);
  expect(rowsOf('docs/PERFORMANCE.md', 'Beside etcd')).toEqual(expect.arrayContaining(rows));
});
