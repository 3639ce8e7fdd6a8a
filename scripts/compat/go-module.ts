/** Builds Go programs from the module proxy, each in its own module. */
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { goEnvironment } from '../go-environment.ts';
import { cachedBuild, runCommand } from './build-cache.ts';

export interface GoModule {
  /** Modules to fetch, with versions. */
  readonly requires: readonly string[];
  /** Source files of this project to compile with them. */
  readonly sources?: readonly string[];
  /** Import paths to replace for this version. */
  readonly renamed?: readonly (readonly [from: string, to: string])[];
  /** Package of each program. */
  readonly programs: Readonly<Record<string, string>>;
  /** Builds the packages' tests instead, with these build tags. */
  readonly tests?: { readonly tags: string };
}

const env = goEnvironment(process.env, '-mod=mod');

/** Runs a Go command and returns its output. */
export function go(cwd: string, ...args: readonly string[]): Promise<string> {
  return runCommand('go', args, { cwd, env });
}

/** The folder with the module's programs. */
export function goPrograms(name: string, module: GoModule): Promise<string> {
  const { requires, sources = [], renamed = [], programs, tests } = module;
  const buildArgs = tests === undefined ? ['build'] : ['test', '-c', '-vet=off', `-tags=${tests.tags}`];
  const texts = sources.map((file) =>
    renamed.reduce((text, [from, to]) => text.replaceAll(`"${from}`, `"${to}`), readFileSync(file, 'utf8')),
  );
  return cachedBuild(name, [...requires, ...texts, JSON.stringify(programs), ...buildArgs], async (folder) => {
    await go(folder, 'mod', 'init', 'compat');
    for (const [i, text] of texts.entries()) writeFileSync(join(folder, basename(sources[i] ?? '')), text);
    await go(folder, 'get', ...requires);
    for (const [program, source] of Object.entries(programs)) await go(folder, ...buildArgs, '-o', program, source);
  });
}

/** The source folder of a module such as `k8s.io/apiserver@v0.37.2`. */
export async function moduleFolder(cwd: string, module: string): Promise<string> {
  return (JSON.parse(await go(cwd, 'mod', 'download', '-json', module)) as { readonly Dir: string }).Dir;
}
