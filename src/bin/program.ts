/** Runs a program from its bundle (see `scripts/programs.mjs`), or from its separate modules. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { compileWithCache } from './compiled.ts';
import { installSourceMap } from './sources.ts';

/** Node's flags that load code before the program. */
const preloadFlags = /(^|\s)(-r|--require|--import|--loader|--experimental-loader)(=|\s|$)/;

/** Runs `dist/programs/NAME.cjs`. The build puts this code into `dist/bin`. */
export function run(name: string): void {
  const folder = join(__dirname, '..', 'programs');
  const modules = join(folder, `${name}.js`);
  // Preloaded profilers and patches need separate modules. The cluster launcher exists only as a bundle.
  if (preloadFlags.test([process.env['NODE_OPTIONS'], ...process.execArgv].join(' ')) && existsSync(modules)) {
    void import(pathToFileURL(modules).href);
    return;
  }
  const file = join(folder, `${name}.cjs`);
  const script = compileWithCache(file);
  installSourceMap(file);
  const program = { exports: {} };
  script.runInThisContext()(program.exports, createRequire(file), program, file, dirname(file));
}
