/**
 * Compiles a fuzz target and its imports to one JavaScript module for each file, because Jazzer.js does not instrument
 * ES modules that are written in TypeScript.
 */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build, type Plugin } from 'esbuild';
import { root } from '../steps.ts';

const keepImports: Plugin = {
  name: 'keep-imports',
  setup: ({ onResolve }) =>
    onResolve({ filter: /\.ts$/ }, ({ path, kind }) =>
      kind === 'entry-point' ? undefined : { path: path.replace(/ts$/, 'js'), external: true },
    ),
};

/** `outdir` gets the layout of the repository, including the files that the code reads at run time. */
export async function compile(entry: string, outdir: string): Promise<void> {
  const options = {
    absWorkingDir: root,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node26',
  } as const;
  const { metafile } = await build({ ...options, entryPoints: [entry], write: false, metafile: true });
  rmSync(outdir, { recursive: true, force: true });
  await build({ ...options, entryPoints: Object.keys(metafile.inputs), outbase: root, outdir, plugins: [keepImports] });
  cpSync(join(root, 'dist/console'), join(outdir, 'dist/console'), { recursive: true });
}
