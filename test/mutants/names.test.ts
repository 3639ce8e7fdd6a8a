/**
 * Checks that mutants refer only to names that exist. A mutant that crashes on an unknown name proves nothing about the
 * invariants.
 * @module-tag extended
 */
import { readFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { mutants } from './all.ts';
import { applyEdits, readSource } from './plant.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
/** The compiler's error codes for unknown names, properties and modules. */
const unknownNames = [2304, 2305, 2307, 2339, 2551, 2552];

/** The compiler over `src` and the other files that mutants change, with some files replaced. */
class Compiler {
  readonly #replaced = new Map<string, string>();
  readonly #versions = new Map<string, number>();
  readonly #service: ts.LanguageService;

  constructor() {
    const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile);
    const include = ['src', ...new Set(mutants.flatMap(({ edits }) => edits.map(({ file }) => file)))];
    const { options, fileNames } = ts.parseJsonConfigFileContent({ ...config, include }, ts.sys, root);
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

  /** Returns the unknown-name errors of these files, given as contents by path. */
  findErrors(files: ReadonlyMap<string, string>) {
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
      .map(({ file, messageText }) => ({
        file: relative(root, file.fileName).replaceAll(sep, '/'),
        text: ts.flattenDiagnosticMessageText(messageText, ' '),
      }));
  }
}

/** Groups mutants that change different files, because each compilation is slow. */
function groupMutants(): { readonly ids: string[]; readonly files: Map<string, string> }[] {
  const groups: ReturnType<typeof groupMutants> = [];
  for (const mutant of mutants) {
    const files = applyEdits(mutant, readSource);
    if (files instanceof Error) throw files;
    const group = groups.find((each) => ![...files.keys()].some((file) => each.files.has(file)));
    if (group === undefined) groups.push({ ids: [mutant.id], files: new Map(files) });
    else {
      group.ids.push(mutant.id);
      for (const [file, text] of files) group.files.set(file, text);
    }
  }
  return groups;
}

test('no mutant uses an unknown name', () => {
  const compiler = new Compiler();
  const broken = groupMutants().flatMap(({ ids, files }) =>
    compiler.findErrors(files).map(({ file, text }) => {
      const mutant = mutants.find(({ id, edits }) => ids.includes(id) && edits.some((edit) => edit.file === file));
      return `${mutant?.id} in ${file}: ${text}`;
    }),
  );
  expect(broken).toEqual([]);
  expect(compiler.findErrors(new Map([['src/base/prng.ts', 'export const x = nothing;']]))).toEqual([
    { file: 'src/base/prng.ts', text: "Cannot find name 'nothing'." },
  ]);
});
