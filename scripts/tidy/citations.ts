/** Checks that every Markdown file cited in the project exists. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join, sep } from 'node:path';
import type { Problem, Source } from './source.ts';

/** Matches a Markdown file name, unless it is the target of a shell redirection. */
const page = /(?<![\w*{}$>]|> )[\w./-]*\w\.md\b/g;
/** Lines that cite another project's documents, or a placeholder. */
const external = /gRPC|LevelDB|NNNN/;

/** Checks both source files and Markdown files. */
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
          .filter(([cited]) => !known.has(basename(cited)) && !external.test(line))
          .map(([cited]) => ({ file: path, line: i + 1, reason: `names ${cited}, which is not in the project` })),
      ),
  );
}

function pagesAt(root: string, path: string): readonly string[] {
  if (path.endsWith('.md')) return [path];
  return readdirSync(join(root, path), { recursive: true })
    .map((name) => `${path}/${String(name).replaceAll(sep, '/')}`)
    .filter((name) => name.endsWith('.md'));
}
