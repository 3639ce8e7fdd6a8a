/** A shell into which a test types the commands of a page. It ends with the test, with all that it has started. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { onTestFinished } from 'vitest';

export function openShell(cwd: string, env = process.env) {
  const child = spawn('bash', [], { cwd, env, detached: true });
  const shell = { output: '', type: (text: string) => child.stdin.write(text) };
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk) => {
      shell.output += chunk;
    });
  }
  onTestFinished(async () => {
    process.kill(-child.pid, 'SIGKILL');
    await once(child, 'close');
  });
  return shell;
}
