/** The server and the client library of the previous release. The first call builds it from the git history. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Client } from '../../../src/client/client.ts';
import { buildCommit, findMissingHistory, previousRelease } from '../../support/build-release.ts';

/** The reason if it cannot be built. */
export const historyMissing: string | undefined = findMissingHistory(previousRelease.commit);

export function previousProgram(): string {
  return buildCommit(previousRelease.commit);
}

export function previousClient(): typeof Client {
  return createRequire(import.meta.url)(join(previousProgram(), '../../library/client.js')).Client;
}
