/**
 * Checks the traces in the tour. A block that begins with "```text FILE" quotes that lease scenario, without its
 * comments and with `…` for lines that are left out. With "patched", it quotes what the scenario prints once the
 * preceding "```diff PATH" block is applied to the source. A block that names no file is a whole scenario.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';
import { runScenario } from '../core/lessor/support/scenario.ts';
import { mutants } from '../mutants/all.ts';
import type { Edit } from '../mutants/mutant.ts';

const folder = 'test/core/lessor/scenarios';
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const tour = read('docs/internals/tour.md');

interface Quote {
  readonly title: string;
  readonly text: string;
  readonly scenario: string;
  readonly patch: Edit | undefined;
}

function findQuotes(): Quote[] {
  const quotes: Quote[] = [];
  let patch: Edit | undefined;
  for (const [, language, title, text] of tour.matchAll(/^```(text|diff) ?(.*)\n([\s\S]*?)^```$/gm)) {
    if (language === 'diff') patch = parseDiff(title, text);
    else {
      const file = title.split(' ').find((word) => word.endsWith('.txt'));
      const scenario = file === undefined ? text : read(`${folder}/${file}`);
      quotes.push({ title, text, scenario, patch: title.endsWith('patched') ? patch : undefined });
    }
  }
  return quotes;
}

function parseDiff(file: string, diff: string): Edit {
  const without = (sign: string): string => diff.replace(new RegExp(`^[${sign}].*\n`, 'gm'), '').replace(/^./gm, '');
  return { file, find: without('+'), replace: without('-') };
}

/** Returns the first part of the quotation that the trace does not have in that order, if there is one. */
function findMisquoted(text: string, trace: string): string | undefined {
  const lines = `\n${trace.replace(/^(#.*)?\n/gm, '')}`;
  let position = 0;
  for (const part of text.split('…\n')) {
    position = lines.indexOf(`\n${part}`, position);
    if (position < 0) return part;
    position += part.length;
  }
  return undefined;
}

const quotes = findQuotes();
const patched = quotes.filter(({ patch }) => patch !== undefined);

test.each(quotes.filter(({ patch }) => patch === undefined))(
  'the tour quotes $title correctly',
  ({ text, scenario }) => {
    expect(findMisquoted(text, runScenario(scenario))).toBeUndefined();
  },
);

test.each(patched)('the patch for $title applies, and the trace needs it', ({ text, scenario, patch }) => {
  expect(read(patch.file).split(patch.find)).toHaveLength(2);
  expect(findMisquoted(text, runScenario(scenario))).toBeDefined();
});

test.each(patched)('the tour quotes $title correctly', { tags: ['slow'] }, ({ text, scenario, patch }) => {
  const program = join(import.meta.dirname, 'patched-scenario-process.ts');
  const trace = execFileSync(process.execPath, [program, JSON.stringify(patch)], { input: scenario, encoding: 'utf8' });
  expect(findMisquoted(text, trace)).toBeUndefined();
});

test('the planted bug that the tour names changes the line that the tour deletes', () => {
  const [, id] = /--only=(\w+)/.exec(tour) ?? [];
  const [edit] = mutants.find((mutant) => mutant.id === id)?.edits ?? [];
  expect(patched.some(({ patch }) => patch.file === edit.file && patch.find.includes(edit.find))).toBe(true);
});
