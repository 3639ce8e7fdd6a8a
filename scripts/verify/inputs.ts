/** Finds the files on which a part of `npm run verify` depends. In doubt, a file counts as one of them. */
import { createHash } from 'node:crypto';
import { posix } from 'node:path';

/** What a part declares. The files that these import or name are inputs too, and so on. */
export interface Dependencies {
  /** Files and folders, from the root. A folder stands for its files, without tests and without READMEs. */
  readonly paths: readonly string[];
  /** Set if the part reads no Markdown page, or if CI runs the same tests on them. */
  readonly ignoresPages?: true;
}

/** Inputs of every part. What they name is not followed. */
const commonPaths = [
  '.ci/install',
  '.gitattributes',
  '.npmrc',
  'package-lock.json',
  'package.json',
  'proto',
  'scripts/setup.mjs',
  'scripts/verify/parts.ts',
  'tsconfig.json',
];

/** CI checks these, and they cannot change a part's result. They are no inputs, even where a file names them. */
const ciOnlyPaths = [
  '.ci/run',
  '.github',
  '.gitignore',
  'LICENSE',
  'biome.json',
  'knip.json',
  'scripts/docs.ts',
  'scripts/fix.ts',
  'scripts/record-data',
  'scripts/record-data.ts',
  'scripts/record-release.mjs',
  'scripts/schema.ts',
  'scripts/tidy',
  'scripts/tidy.ts',
  'scripts/verify.ts',
  'typedoc.json',
  'scripts/screenshot.ts',
];

const isPage = (path: string): boolean => path.endsWith('.md');
const isWithin = (path: string, parent: string): boolean => path === parent || path.startsWith(`${parent}/`);
const isCiOnly = (path: string): boolean => ciOnlyPaths.some((parent) => isWithin(path, parent));

/** Whether CI's checks suffice for the file, if no part depends on it. */
export function isLeftToCi(path: string): boolean {
  return isPage(path) || isWithin(path, 'docs') || isCiOnly(path);
}

/** A string, or a piece of a template, that could be a path. */
const pathPattern = /(?<=['"`}])[\w./-]+(?=['"`$])/g;
const commentPattern = /^\s*(\/\/|\/\*|\* ).*$/gm;

/** The project's files at one moment. */
export class SourceTree {
  readonly #contents: ReadonlyMap<string, Buffer>;
  readonly #folders = new Map<string, string[]>();
  readonly #references = new Map<string, readonly string[]>();

  /** `contents` is by path from the root. */
  constructor(contents: ReadonlyMap<string, Buffer>) {
    this.#contents = contents;
    for (const path of contents.keys()) {
      if (path.endsWith('.test.ts') || (isPage(path) && !isWithin(path, 'docs'))) continue;
      for (let folder = posix.dirname(path); folder !== '.'; folder = posix.dirname(folder)) {
        const files = this.#folders.get(folder) ?? [];
        files.push(path);
        this.#folders.set(folder, files);
      }
    }
  }

  /** Sorted. */
  inputsOf({ paths, ignoresPages }: Dependencies): readonly string[] {
    const found = new Set(paths.flatMap((path) => this.#filesAt(path)));
    // The loop also visits the files that it adds.
    for (const path of found) for (const other of this.#referencesOf(path)) found.add(other);
    for (const path of commonPaths.flatMap((each) => this.#filesAt(each))) found.add(path);
    return [...found].filter((path) => !(ignoresPages && isPage(path))).sort();
  }

  /** Changes if an input changes, appears or disappears. */
  digestOf(dependencies: Dependencies): string {
    const hash = createHash('sha256');
    for (const path of this.inputsOf(dependencies)) {
      const content = this.#contents.get(path) ?? '';
      hash.update(`${path}\0${content.length}\0`).update(content);
    }
    return hash.digest('hex');
  }

  #filesAt(path: string): readonly string[] {
    return (this.#contents.has(path) ? [path] : (this.#folders.get(path) ?? [])).filter((file) => !isCiOnly(file));
  }

  #referencesOf(path: string): readonly string[] {
    const references = this.#references.get(path) ?? this.#findReferences(path);
    this.#references.set(path, references);
    return references;
  }

  #findReferences(path: string): readonly string[] {
    if (!/\.(ts|[cm]?js)$/.test(path) || commonPaths.includes(path)) return [];
    const code = String(this.#contents.get(path)).replace(commentPattern, '');
    const names = (code.match(pathPattern) ?? []).map((name) => name.replace(/^\/|\/$/g, ''));
    const folder = posix.dirname(path);
    const files = [...new Set(names)].flatMap((name) => {
      if (!/\w/.test(name)) return [];
      const nearby = this.#filesAt(posix.join(folder, name));
      if (/[./]/.test(name)) return [...nearby, ...this.#filesAt(name)];
      // In the root and in scripts/, folders have names such as "docs" and "sim", which are also common words.
      return folder === '.' || folder === 'scripts' ? [] : nearby;
    });
    // The product cites pages in its messages, and never reads them.
    return isWithin(path, 'src') ? files.filter((file) => !isPage(file)) : files;
  }
}
