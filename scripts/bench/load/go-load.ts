/** Generates load with etcd's Go client. The program is built once. */
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { newestRelease } from '../../compat/clients/releases.ts';
import { goPrograms } from '../../compat/go-module.ts';
import type { LoadSpec } from './measure.ts';
import type { Measurement } from './meter.ts';

export interface GoLoadSpec extends Omit<LoadSpec, 'kind'> {
  readonly kind: LoadSpec['kind'] | 'handOff' | 'sessions';
  /** The paths of the client's TLS files, and its login. */
  readonly credentials?: Readonly<Record<'ca' | 'cert' | 'key' | 'user' | 'password', string>> | undefined;
}

const folder = fileURLToPath(new URL('go', import.meta.url));
const timeoutMs = 300_000;

/** Builds what it needs first. Rejects with `MissingPrerequisite` if that fails, and if the load cannot be prepared. */
export async function measureWithGo(spec: GoLoadSpec): Promise<Measurement> {
  const requires = [`go.etcd.io/etcd/client/v3@v${newestRelease.version}`];
  const sources = readdirSync(folder).map((name) => join(folder, name));
  const program = join(await goPrograms('bench-load', { requires, sources, programs: { load: '.' } }), 'load');
  const job = JSON.stringify(spec);
  return JSON.parse((await promisify(execFile)(program, [job], { timeout: timeoutMs })).stdout) as Measurement;
}
