/** Links, cited source paths, and pages named in messages all lead to an existing file and anchor. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, posix, sep } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';

const read = (path: string) => readFileSync(join(root, path), 'utf8');
const proseOf = (page: string) => read(page).replace(/^```[\s\S]*?^```$/gm, '');

function filesIn(folders: string[], pattern: RegExp) {
  return folders
    .flatMap((folder) => readdirSync(join(root, folder), { recursive: true }).map((name) => `${folder}/${name}`))
    .map((path) => path.replaceAll(sep, '/'))
    .filter((path) => pattern.test(path));
}

const pages = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  ...filesIn(['docs', 'examples', 'cluster', 'test'], /\.md$/),
];
const anchors = new Map(pages.map((page) => [page, anchorsOf(proseOf(page))]));

/** Explicit anchors, and those that GitHub derives from headings. It numbers repeated headings. */
function anchorsOf(text: string) {
  const found = new Set<string>();
  for (const [, heading] of text.matchAll(/^#+ (.+)$/gm)) {
    const slug = heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replace(/\s/g, '-');
    let unique = slug;
    for (let n = 1; found.has(unique); n++) unique = `${slug}-${n}`;
    found.add(unique);
  }
  return [...found, ...(text.match(/(?<=<a id=")[^"]+/g) ?? [])];
}

/** The page's local link targets, relative to the root. */
function linksOf(page: string) {
  return (proseOf(page).match(/(?<=\]\(| src="| srcset=")[^)"\s]+/g) ?? [])
    .filter((target) => !/^[a-z]+:/.test(target))
    .map((target) => (target.startsWith('#') ? page + target : posix.join(posix.dirname(page), target)));
}

function exists(target: string) {
  const [path, anchor] = target.split('#');
  return anchor === undefined ? existsSync(join(root, path)) : anchors.get(path)?.includes(anchor);
}

function expectTargetsToExist(files: string[], targetsOf: (file: string) => string[] | null) {
  const references = files.flatMap((file) => (targetsOf(file) ?? []).map((target) => ({ file, target })));
  expect(references.filter(({ target }) => !exists(target)).map(({ file, target }) => `${file}: ${target}`)).toEqual(
    [],
  );
  expect(references.length).toBeGreaterThan(5);
}

test('every link resolves', () => {
  expectTargetsToExist(pages, linksOf);
});

test('every source path that a page cites exists', () => {
  expectTargetsToExist(pages, (page) => proseOf(page).match(/(?<=`)(src|scripts|test)\/[\w/.-]+\.(ts|mjs)(?=`)/g));
});

test('every page that a message or an alert names exists', () => {
  const files = filesIn(['src', 'cluster'], /\.(ts|yaml|service)$/);
  expectTargetsToExist(files, (file) => read(file).match(/docs\/[\w/-]+\.md(#[\w-]+)?/g));
});

test('the index of the manual lists every page', () => {
  const index = 'docs/README.md';
  const manual = pages.filter((page) => /^docs\/(?!decisions|reference\/client)/.test(page) && page !== index);
  const listed = linksOf(index);
  expect(manual.filter((page) => !listed.includes(page))).toEqual([]);
});

test('the index of the decisions lists every record', () => {
  const index = 'docs/decisions/README.md';
  const records = pages.filter((page) => page.startsWith('docs/decisions/') && page !== index);
  const listed = linksOf(index);
  expect(records.filter((page) => !listed.includes(page))).toEqual([]);
});
