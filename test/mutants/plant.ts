/**
 * Applies a mutant to a temporary copy of the repository. It is an error if a `find` string does not occur exactly once
 * in its file.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Mutant } from './mutant.ts';

/** The repository's root. */
export const root: string = fileURLToPath(new URL('../..', import.meta.url));

/** The paths that a search needs. */
const copiedPaths = ['src', 'cluster', 'test', 'proto', 'package.json', 'tsconfig.json'];

/** Returns the changed files by path, or an error if the mutant does not apply. */
export function applyEdits(mutant: Mutant, read: (file: string) => string): ReadonlyMap<string, string> | Error {
  const files = new Map<string, string>();
  for (const { file, find, replace } of mutant.edits) {
    let text: string;
    try {
      text = files.get(file) ?? read(file);
    } catch {
      return new Error(`${mutant.id}: ${file} is gone`);
    }
    const found = text.split(find).length - 1;
    if (found !== 1) return new Error(`${mutant.id}: occurs ${found} times in ${file}, not once: ${firstLine(find)}`);
    const after = text.replace(find, () => replace);
    if (after === text) return new Error(`${mutant.id}: changes nothing in ${file}`);
    files.set(file, after);
  }
  return files;
}

/** Reads a file of the repository. */
export function readSource(file: string): string {
  return readFileSync(join(root, file), 'utf8');
}

/** A copy of the repository that holds one mutant at a time. */
export class TreeCopy {
  readonly path: string;

  constructor() {
    this.path = mkdtempSync(join(tmpdir(), 'leasehold-mutant-'));
    for (const name of copiedPaths) cpSync(join(root, name), join(this.path, name), { recursive: true });
    symlinkSync(join(root, 'node_modules'), join(this.path, 'node_modules'));
  }

  /** Applies a mutant, and returns a function that reverts it. */
  plant(mutant: Mutant): (() => void) | Error {
    const files = applyEdits(mutant, (file) => this.#read(file));
    if (files instanceof Error) return files;
    const before = [...files.keys()].map((file) => [file, this.#read(file)] as const);
    for (const [file, text] of files) writeFileSync(join(this.path, file), text);
    return () => {
      for (const [file, text] of before) writeFileSync(join(this.path, file), text);
    };
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }

  /** Reads from the copy, because the repository may change during a run. */
  #read(file: string): string {
    return readFileSync(join(this.path, file), 'utf8');
  }
}

function firstLine(text: string): string {
  return text.trim().split('\n')[0] ?? '';
}
