/** Generates load with etcd's Go client. The program is built once. */
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { newest } from '../../compat/clients/releases.ts';
import { goPrograms } from '../../compat/go-module.ts';
import type { Measured } from './meter.ts';
import type { Part } from './part.ts';

const folder = fileURLToPath(new URL('go', import.meta.url));
const limitMs = 300_000;

/** Builds what it needs first. Rejects with `Lacking` if that fails, and if the load cannot be prepared. */
export async function measuredByGo(part: Part): Promise<Measured> {
  const wants = [`go.etcd.io/etcd/client/v3@v${newest.version}`];
  const sources = readdirSync(folder).map((name) => join(folder, name));
  const program = join(await goPrograms('bench-load', { wants, sources, programs: { load: '.' } }), 'load');
  const job = JSON.stringify(part);
  return JSON.parse((await promisify(execFile)(program, [job], { timeout: limitMs })).stdout) as Measured;
}
