/**
 * Serves the static files of the web console, built from `src/tools/console/`, with a strict Content Security Policy.
 * The files, and the members' client URLs, are public. The console gets its data from the JSON API, which
 * authenticates the caller.
 */
import { readFile } from 'node:fs/promises';
import { packageUrl } from '../../../platform/package-files.ts';
import type { Member } from '../member.ts';
import type { Page } from './exchange.ts';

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

const policy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  // The page fails over to other members, which may be added or moved while it is open.
  'connect-src http: https:',
  "form-action 'none'",
  "base-uri 'none'",
  "frame-ancestors 'none'",
  // Prevents strings from being interpreted as markup or script.
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ');

const headers = {
  'Content-Security-Policy': policy,
  'X-Frame-Options': 'DENY',
  'X-Content-Type-Options': 'nosniff',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  // The next request may reach a member of another release.
  'Cache-Control': 'no-cache',
};

const contents = new Map<ConsoleFile, Promise<Uint8Array>>();

/** Reads each file once. A burst of requests must not exhaust the member's file descriptors. */
function readCached(file: ConsoleFile): Promise<Uint8Array> {
  const content = contents.get(file) ?? readFile(new URL(file.name, folder));
  contents.set(file, content);
  return content;
}

/** Returns undefined if there is no such file. */
export async function serveConsoleAsset(path: string | undefined): Promise<Page | undefined> {
  const file = files.get(path);
  if (file === undefined) return undefined;
  return { status: 200, type: file.type, body: await readCached(file), headers };
}

/** The members' names and client URLs, so that the page can fail over before a user has signed in. */
export function membersPage(member: Member): Page {
  const members = member
    .members()
    .map(({ id, name, clientUrls }) => ({ id: String(id), name, client_urls: clientUrls }));
  const body = JSON.stringify({ header: { member_id: String(member.header().memberId) }, members });
  return { status: 200, type: 'application/json', body, headers };
}
