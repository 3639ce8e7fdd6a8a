/** Checks that pages which the project's files name exist in the project. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join, sep } from 'node:path';
import type { Problem, Source } from './source.ts';

/** Name of a page, unless a command writes to it. */
const page = /(?<![\w*{}$>]|> )[\w./-]*\w\.md\b/g;
/** Projects whose own pages may be named after them. */
const others = /gRPC|LevelDB|NNNN/;

/** Checks comments, texts and pages. */
export function checkCitations(root: string, sources: readonly Source[]): readonly Problem[] {
  const pages = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md', 'docs', 'examples', 'cluster']
    .filter((path) => existsSync(join(root, path)))
    .flatMap((path) => pagesAt(root, path));
  const known = new Set(pages.map((path) => basename(path)));
  const texts = [
    ...sources.filter(({ path }) => !path.startsWith('test/scripts/')).map(({ path, text }) => ({ path, text })),
    ...pages.map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') })),
  ];
  return texts.flatMap(({ path, text }) =>
    text
      .split('\n')
      .flatMap((line, i) =>
        [...line.matchAll(page)]
          .filter(([named]) => !known.has(basename(named)) && !others.test(line))
          .map(([named]) => ({ file: path, line: i + 1, reason: `names ${named}, which is not in the project` })),
      ),
  );
}

function pagesAt(root: string, path: string): readonly string[] {
  if (path.endsWith('.md')) return [path];
  return readdirSync(join(root, path), { recursive: true })
    .map((name) => `${path}/${String(name).replaceAll(sep, '/')}`)
    .filter((name) => name.endsWith('.md'));
}
