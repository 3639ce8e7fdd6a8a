/**
 * Opens a secret address in the user's browser. Other users can read the arguments of any process, so the browser gets
 * the path of a private file that redirects to the address.
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';

type Environment = Readonly<Record<string, string | undefined>>;

/** Does nothing without a browser. Returns a function that deletes the file. `url` must need no escapes in HTML. */
export function openBrowser(url: string, env: Environment): () => void {
  const program = findOpener(env);
  if (program === undefined) return () => {};
  // A browser from Snap has a /tmp of its own, and cannot read hidden folders.
  const parent = existsSync(join(homedir(), 'snap')) ? homedir() : tmpdir();
  const folder = mkdtempSync(join(parent, 'leasehold-console-'));
  const file = join(folder, 'open.html');
  const html = `<!doctype html><meta http-equiv="refresh" content="0;url=${url}"><a href="${url}">Open the console</a>\n`;
  writeFileSync(file, html, { mode: 0o600 });
  // The address is printed too, so a failure needs no message.
  spawn(program, [file], { env, stdio: 'ignore', detached: true })
    .on('error', () => {})
    .unref();
  return () => rmSync(folder, { recursive: true, force: true });
}

function findOpener(env: Environment): string | undefined {
  if (env['BROWSER']) return env['BROWSER'];
  if (env['DISPLAY'] || env['WAYLAND_DISPLAY']) return process.platform === 'darwin' ? 'open' : 'xdg-open';
  if (env['SSH_CONNECTION']) return undefined;
  return { darwin: 'open', win32: 'explorer.exe' }[process.platform as string];
}
