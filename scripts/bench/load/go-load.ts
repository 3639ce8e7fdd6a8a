/** Loads from programs in Go: etcd's own client, and a Kubernetes API server. Both are built once from the Go module proxy. */
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { newest } from '../../compat/clients/releases.ts';
import { goPrograms } from '../../compat/go-module.ts';
import type { Measured } from './meter.ts';
import type { Part } from './part.ts';

/** Kinds of load that only an API server makes. */
const kubernetesKinds = ['kubernetesCreate', 'kubernetesList'] as const;

export interface GoPart extends Omit<Part, 'kind'> {
  readonly kind: Part['kind'] | (typeof kubernetesKinds)[number];
}

const folder = fileURLToPath(new URL('go', import.meta.url));
const apiServerPackage = 'k8s.io/apiextensions-apiserver';
const apiServerVersion = 'v0.37.2';
const limitMs = 300_000;

/** Whether our own load generator can make it too. */
export function isOwn<Shape extends Pick<GoPart, 'kind'>>(shape: Shape): shape is Shape & Pick<Part, 'kind'> {
  return !kubernetesKinds.some((kind) => kind === shape.kind);
}

/** Builds what it needs first. Rejects with `Lacking` if that fails, and if the load cannot be prepared. */
export async function measuredByGo(part: GoPart): Promise<Measured> {
  const wants = [`go.etcd.io/etcd/client/v3@v${newest.version}`];
  const sources = readdirSync(folder).map((name) => join(folder, name));
  const program = join(await goPrograms('bench-load', { wants, sources, programs: { load: '.' } }), 'load');
  const job = JSON.stringify(isOwn(part) ? part : { ...part, apiServer: await apiServer() });
  return JSON.parse((await promisify(execFile)(program, [job], { timeout: limitMs })).stdout) as Measured;
}

async function apiServer(): Promise<string> {
  const module = { wants: [`${apiServerPackage}@${apiServerVersion}`], programs: { apiserver: apiServerPackage } };
  return join(await goPrograms('bench-apiserver', module), 'apiserver');
}
