/** Generates load with etcd's Go client. The program is built once. */
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { newestRelease } from '../compat/clients/releases.ts';
import { goPrograms } from '../compat/go-module.ts';
import type { Sample } from './compare/figures.ts';

export interface TimedLoad {
  readonly kind: 'handOff' | 'sessions' | 'renewals';
  readonly clients: number;
  /** Only `renewals` takes these. The leases are divided among the clients. */
  readonly leases?: number;
  readonly ttlSeconds?: number;
  readonly warmSeconds: number;
  readonly seconds: number;
  /** The processes whose CPU time is counted. */
  readonly pids: readonly number[];
}

/** Measures this call once for each lease. */
export interface LeaseCallLoad extends Pick<TimedLoad, 'clients' | 'pids'> {
  readonly kind: 'grant' | 'timeToLive' | 'revoke';
  readonly leases: number;
  readonly ttlSeconds: number;
}

interface BulkLoad {
  readonly kind: 'fill' | 'massExpiry';
  readonly leases: number;
  readonly ttlSeconds: number;
  readonly keys?: number;
}

export type ExpiryDelays = Readonly<Record<'early' | 'lateMsMedian' | 'lateMsMax' | 'renewalMs', number>>;

type Measured = Sample & { readonly errors: number; readonly firstError: string };

interface Results extends Record<(TimedLoad | LeaseCallLoad)['kind'], Measured> {
  readonly fill: null;
  readonly massExpiry: ExpiryDelays;
}

interface Connections {
  /** The connections are spread over these. */
  readonly endpoints: readonly string[];
  readonly connections: number;
  /** The paths of the client's TLS files, and its login. */
  readonly credentials?: Readonly<Record<'ca' | 'cert' | 'key' | 'user' | 'password', string>> | undefined;
}

/** The Go program failed. The message is its own. */
export class LoadError extends Error {}

const folder = fileURLToPath(new URL('go', import.meta.url));
const timeoutMs = 300_000;

/** Rejects with `MissingPrerequisite` if the program cannot be built. */
export async function runGoLoad<Spec extends Connections & (TimedLoad | LeaseCallLoad | BulkLoad)>(
  spec: Spec,
): Promise<Results[Spec['kind']]> {
  const requires = [`go.etcd.io/etcd/client/v3@v${newestRelease.version}`];
  const sources = readdirSync(folder).map((name) => join(folder, name));
  const program = join(await goPrograms('bench-load', { requires, sources, programs: { load: '.' } }), 'load');
  const job = JSON.stringify(spec);
  const { stdout } = await promisify(execFile)(program, [job], {
    timeout: spec.kind === 'fill' || spec.kind === 'massExpiry' ? 0 : timeoutMs,
  }).catch((error) => {
    throw new LoadError(error.stderr?.trim() || error.message);
  });
  return JSON.parse(stdout);
}
