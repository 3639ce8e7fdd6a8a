/**
 * The internals link to the source by name, as in [`Primary.renew`](…/primary.ts), because a line number would be wrong
 * after the next edit. This checks that each file declares the name in its link.
 */
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';
import { parseSource } from '../../scripts/tidy/source.ts';

const folder = 'docs/internals';
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

/** The top-level declarations of a file, and the members of its classes and interfaces as `Owner.member`. */
function declaredNames(path: string): string[] {
  return parseSource(path, read(path)).tree.statements.flatMap((statement) => {
    if (ts.isVariableStatement(statement)) {
      return statement.declarationList.declarations.map(({ name }) => name.getText());
    }
    const owner = (statement as ts.DeclarationStatement).name?.getText();
    const hasMembers = ts.isClassDeclaration(statement) || ts.isInterfaceDeclaration(statement);
    const members = hasMembers ? statement.members.map(({ name }) => `${owner}.${name?.getText()}`) : [];
    return owner === undefined ? [] : [owner, ...members];
  });
}

const links = readdirSync(join(root, folder)).flatMap((page) =>
  [...read(`${folder}/${page}`).matchAll(/\[([^\]]+)\]\(([^)]+\.ts)\)/g)].map(([, text, target]) => ({
    page,
    name: text.replaceAll('`', ''),
    path: posix.join(folder, target),
  })),
);

test('every link to a source file names that file or one of its declarations', () => {
  const wrong = links.filter(
    ({ name, path }) => !`/${path}`.endsWith(`/${name}`) && !declaredNames(path).includes(name),
  );
  expect(wrong).toEqual([]);
  expect(links.length).toBeGreaterThan(30);
});

test('every decision record that the source cites by its number exists', () => {
  const records = readdirSync(join(root, 'docs/decisions')).map((name) => name.slice(0, 4));
  const cited = globSync('{src,cluster,scripts}/**/*.{ts,mjs}', { cwd: root }).flatMap((path) =>
    [...read(path).matchAll(/docs\/decisions\/(\d{4})/g)].map(([, number]) => ({ path, number })),
  );
  expect(cited.filter(({ number }) => !records.includes(number))).toEqual([]);
  expect(cited.length).toBeGreaterThan(5);
});
