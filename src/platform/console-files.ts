/** The static files of the web console, built from `src/tools/console/`. Members and `leasectl console` serve them. */
import { readFile } from 'node:fs/promises';
import { packageUrl } from './package-files.ts';

const folder = packageUrl('dist/console/');

interface ConsoleFile {
  readonly name: string;
  readonly type: string;
}

/** By the path after `/console`; undefined is the page itself. */
const files: ReadonlyMap<string | undefined, ConsoleFile> = new Map([
  [undefined, { name: 'page.html', type: 'text/html; charset=utf-8' }],
  ['page.js', { name: 'page.js', type: 'text/javascript; charset=utf-8' }],
  ['page.css', { name: 'page.css', type: 'text/css; charset=utf-8' }],
  ['icon.svg', { name: 'icon.svg', type: 'image/svg+xml' }],
]);

/** `connectSources` is where the Content Security Policy lets the page send requests. */
export function consoleHeaders(connectSources: string): Readonly<Record<string, string>> {
  const policy = [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    `connect-src ${connectSources}`,
    "form-action 'none'",
    "base-uri 'none'",
    "frame-ancestors 'none'",
    // Prevents strings from being interpreted as markup or script.
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; ');
  return {
    'Content-Security-Policy': policy,
    'X-Frame-Options': 'DENY',
    'X-Content-Type-Options': 'nosniff',
    'Referrer-Policy': 'no-referrer',
    'Cross-Origin-Opener-Policy': 'same-origin',
    'Cross-Origin-Resource-Policy': 'same-origin',
    // The next request may reach a member of another release.
    'Cache-Control': 'no-cache',
  };
}

const contents = new Map<ConsoleFile, Promise<Buffer>>();

/**
 * Returns undefined if there is no such file. It reads each once, because a burst of requests must not exhaust a
 * member's file descriptors.
 */
export async function readConsoleFile(
  path: string | undefined,
): Promise<{ readonly type: string; readonly body: Buffer } | undefined> {
  const file = files.get(path);
  if (file === undefined) return undefined;
  return {
    type: file.type,
    body: await contents.getOrInsertComputed(file, () => readFile(new URL(file.name, folder))),
  };
}
