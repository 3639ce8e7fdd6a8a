/** Installs the npm packages that a benchmark compares with. They are no dependencies of the project. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { cachedBuild, runCommand } from '../compat/build-cache.ts';
import { progress } from './report.ts';

/** Resolves to the folder that has their `node_modules`. */
export function installPackages(name: string, packages: readonly string[]): Promise<string> {
  return cachedBuild(name, packages, async (folder) => {
    progress(`installing ${packages.join(', ')}`);
    writeFileSync(join(folder, 'package.json'), '{}');
    await runCommand('npm', ['install', '--ignore-scripts', ...packages], { cwd: folder });
  });
}
