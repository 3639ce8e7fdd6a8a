/**
 * Serves the web console. Its files, and the members' client URLs, are public. It gets its data from the JSON API,
 * which authenticates the caller.
 */
import { consoleHeaders, readConsoleFile } from '../../../platform/console-files.ts';
import type { Member } from '../member.ts';
import type { Page } from './exchange.ts';

/** The page fails over to other members, which may be added or moved while it is open. */
const headers = consoleHeaders('http: https:');

/** Returns undefined if there is no such file. */
export async function serveConsoleAsset(path: string | undefined): Promise<Page | undefined> {
  const file = await readConsoleFile(path);
  return file && { status: 200, ...file, headers };
}

/** The members' names and client URLs, so that the page can fail over before a user has signed in. */
export function membersPage(member: Member): Page {
  const members = member
    .members()
    .map(({ id, name, clientUrls }) => ({ id: String(id), name, client_urls: clientUrls }));
  const body = JSON.stringify({ header: { member_id: String(member.header().memberId) }, members });
  return { status: 200, type: 'application/json', body, headers };
}
