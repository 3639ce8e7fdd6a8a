/**
 * Planted bugs are code that runs: each name in them exists. One that breaks on a name would prove nothing of the checks.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { mutants } from './all.ts';
import { patched, readSource } from './plant.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
/** The compiler's codes for names, properties and modules that there are not. */
const unknownNames = [2304, 2305, 2307, 2339, 2551, 2552];

/** The compiler over `src`, with some files replaced. */
class Compiler {
  readonly #replaced = new Map<string, string>();
  readonly #versions = new Map<string, number>();
  readonly #service: ts.LanguageService;

  constructor() {
    const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile);
    const { options, fileNames } = ts.parseJsonConfigFileContent({ ...config, include: ['src'] }, ts.sys, root);
    this.#service = ts.createLanguageService({
      fileExists: ts.sys.fileExists,
      readFile: ts.sys.readFile,
      readDirectory: ts.sys.readDirectory,
      directoryExists: ts.sys.directoryExists,
      getDirectories: ts.sys.getDirectories,
      getCompilationSettings: () => ({ ...options, incremental: false }),
      getScriptFileNames: () => fileNames,
      getScriptVersion: (file) => String(this.#versions.get(file) ?? 0),
      getScriptSnapshot: (file) =>
        ts.sys.fileExists(file)
          ? ts.ScriptSnapshot.fromString(this.#replaced.get(file) ?? readFileSync(file, 'utf8'))
          : undefined,
      getCurrentDirectory: () => root,
      getDefaultLibFileName: (settings) => ts.getDefaultLibFilePath(settings),
    });
  }

  /** Complaints about unknown names in these files, by path, with this text in them. */
  complaints(files: ReadonlyMap<string, string>): readonly string[] {
    const paths = [...files].map(([file, text]) => [join(root, file), text] as const);
    const touch = (path: string): unknown => this.#versions.set(path, (this.#versions.get(path) ?? 0) + 1);
    for (const [path, text] of paths) {
      this.#replaced.set(path, text);
      touch(path);
    }
    const found = paths.flatMap(([path]) => this.#service.getSemanticDiagnostics(path));
    for (const [path] of paths) {
      this.#replaced.delete(path);
      touch(path);
    }
    return found
      .filter(({ code }) => unknownNames.includes(code))
      .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, ' '));
  }
}

/** The compiler starts anew after each change, so it takes many bugs at once: those that change different files. */
function inRounds(): { readonly ids: string[]; readonly files: Map<string, string> }[] {
  const rounds: ReturnType<typeof inRounds> = [];
  for (const mutant of mutants) {
    const files = patched(mutant, readSource);
    if (files instanceof Error) throw files;
    const round = rounds.find((each) => ![...files.keys()].some((file) => each.files.has(file)));
    if (round === undefined) rounds.push({ ids: [mutant.id], files: new Map(files) });
    else {
      round.ids.push(mutant.id);
      for (const [file, text] of files) round.files.set(file, text);
    }
  }
  return rounds;
}

test('no planted bug uses a name that there is not', { timeout: 20 * 60_000 }, () => {
  const compiler = new Compiler();
  const broken = inRounds().flatMap(({ ids, files }) =>
    compiler.complaints(files).map((complaint) => `one of ${ids.join(' ')}: ${complaint}`),
  );
  expect(broken).toEqual([]);
  expect(compiler.complaints(new Map([['src/base/prng.ts', 'export const x = nothing;']]))).toEqual([
    "Cannot find name 'nothing'.",
  ]);
});
