/**
 * The console: a page for people, made of `src/console/` by the build. Its files are the same for everybody; what it shows comes from the
 * JSON API, which judges the caller. Owns the policy that keeps everything foreign out of the page.
 */
import { readFile } from 'node:fs/promises';

/** The same folder from `src/gateway`, `dist/gateway` and `dist/programs`. */
const folder = new URL('../../dist/console/', import.meta.url);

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

/** What a policy can name: it knows no IPv6 addresses. */
const originPattern = /^https?:\/\/[\w.-]+(:\d+)?$/;

/** The page may ask the other members too, for when this one is gone. */
const policyFor = (clientUrls: readonly string[]): string =>
  [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    ["connect-src 'self'", ...new Set(clientUrls.filter((url) => originPattern.test(url)))].join(' '),
    "form-action 'none'",
    "base-uri 'none'",
    "frame-ancestors 'none'",
    // Text can become neither markup nor a script.
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; ');

const headers = {
  'X-Frame-Options': 'DENY',
  'X-Content-Type-Options': 'nosniff',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  // A member of another release may answer next time.
  'Cache-Control': 'no-cache',
};

const contents = new Map<ConsoleFile, Promise<Uint8Array>>();

/** Reads each file once. A burst of requests must not exhaust the member's file descriptors. */
function contentOf(file: ConsoleFile): Promise<Uint8Array> {
  const content = contents.get(file) ?? readFile(new URL(file.name, folder));
  contents.set(file, content);
  return content;
}

/** `clientUrls`: those of all members. Undefined if there is no such file. */
export async function consolePage(
  path: string | undefined,
  clientUrls: readonly string[],
): Promise<
  | {
      readonly status: 200;
      readonly type: string;
      readonly body: Uint8Array;
      readonly headers: Readonly<Record<string, string>>;
    }
  | undefined
> {
  const file = files.get(path);
  if (file === undefined) return undefined;
  const all = { ...headers, 'Content-Security-Policy': policyFor(clientUrls) };
  return { status: 200, type: file.type, body: await contentOf(file), headers: all };
}
