/** Installs the package as its users get it. */
import { execFileSync, execSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '../../scripts/steps.ts';

/**
 * Creates an application in the folder `app`, and leaves the tarball beside it. Copies the locked production
 * dependencies, so that no registry is needed.
 */
export function installPacked(app: string): void {
  const installed = join(app, 'node_modules', 'leasehold');
  mkdirSync(installed, { recursive: true });
  const { version, packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  execSync(`npm pack --ignore-scripts --silent --pack-destination "${dirname(app)}"`, { cwd: root, stdio: 'pipe' });
  execFileSync('tar', ['-xzf', `../../../leasehold-${version}.tgz`, '--strip-components=1'], { cwd: installed });
  for (const [path, { dev, optional, devOptional }] of Object.entries(packages)) {
    if (path !== '' && !dev && !optional && !devOptional) {
      cpSync(join(root, path), join(app, path), { recursive: true, dereference: true });
    }
  }
  writeFileSync(join(app, 'package.json'), '{ "name": "app" }');
}
