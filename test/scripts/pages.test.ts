/** Links between the pages, and pages that messages name, lead somewhere: to a file that is there, and to a heading that it has. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const root = fileURLToPath(new URL('../..', import.meta.url));
const pages = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md', 'examples/README.md']
  .concat(readdirSync(join(root, 'cluster'), { recursive: true }).map((name) => `cluster/${name}`))
  .concat(readdirSync(join(root, 'docs'), { recursive: true }).map((name) => `docs/${name}`))
  .filter((path) => path.endsWith('.md'));

/** As code hosts make them of headings: no punctuation, hyphens for blanks. */
function anchorsOf(path: string): readonly string[] {
  const headings = readFileSync(path, 'utf8').matchAll(/^#+ (.+)$/gm);
  return [...headings].map(([, text]) =>
    (text ?? '')
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replace(/\s/g, '-'),
  );
}

test('every link of every page', () => {
  const broken: string[] = [];
  let links = 0;
  for (const page of pages) {
    const text = readFileSync(join(root, page), 'utf8').replace(/^```[\s\S]*?^```$/gm, '');
    for (const [, target = ''] of text.matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(target)) continue;
      const [path = '', anchor] = target.split('#');
      const file = path === '' ? join(root, page) : join(root, dirname(page), path);
      links++;
      if (!existsSync(file)) broken.push(`${page}: ${target}, no such file`);
      else if (anchor !== undefined && !anchorsOf(file).includes(anchor))
        broken.push(`${page}: ${target}, no such heading`);
    }
  }
  expect(broken).toEqual([]);
  expect(links).toBeGreaterThan(40);
});

test('every heading that a message names', () => {
  const sources = readdirSync(join(root, 'src'), { recursive: true }).map(String);
  const named = sources
    .filter((path) => path.endsWith('.ts'))
    .flatMap((path) => [...readFileSync(join(root, 'src', path), 'utf8').matchAll(/(docs\/[\w/-]+\.md)#([\w-]+)/g)]);
  for (const [text, page = '', anchor] of named) expect(anchorsOf(join(root, page)), text).toContain(anchor);
  expect(named.length).toBeGreaterThan(5);
});
