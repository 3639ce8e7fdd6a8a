/** Installs a tool that users run with the package, and that the project itself does not need. */
import { execSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';

/** Installs it once in a folder of its own below `home`, and returns the path of its `file`. */
export function installTool(home: string, name: string, version: string, file: string): string {
  const cwd = join(home, 'tools', name);
  const program = join(cwd, 'node_modules', name, file);
  if (existsSync(program)) return program;
  mkdirSync(cwd, { recursive: true });
  execSync(`npm install ${name}@${version} --prefix . --prefer-offline --ignore-scripts --no-audit --no-fund`, {
    cwd,
    stdio: 'pipe',
  });
  return program;
}
