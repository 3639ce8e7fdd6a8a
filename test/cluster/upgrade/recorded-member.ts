/** Runs the member of a recording, and inspects its directory. The recorder and the tests share this. */
import { ok } from 'node:assert';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import type { HttpTarget } from '../../../cluster/launcher/http.ts';
import { buildMemberFlags, createMemberSpec, type MemberSpec } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { readClusterFile } from '../../../src/credentials/cluster-file.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { firstFormats, passwords, post } from './contents.ts';
import { archived } from './recordings.ts';

/** The member that was removed from a cluster that runs from a cluster file. */
export const removedName = 'n2';
/** Only the last writes before the kill have this text. */
export const walOnlyText = 'only in the WAL';

/** A member in `folder` on two consecutive free ports, as a cluster file needs them. */
export async function freeSpec(folder: string, name: string = archived.dataDir): Promise<MemberSpec> {
  const [port = 0] = await freePorts(1, 2);
  return createMemberSpec(name, port, port + 1, join(folder, name));
}

/** A single member with etcd's flags. */
export function memberWithFlags(spec: MemberSpec, ...flags: readonly string[]): MemberProcess {
  return new MemberProcess(spec, [...buildMemberFlags(spec, [spec]), ...flags]);
}

export function memberWithClusterFile(spec: MemberSpec, path: string, ...flags: readonly string[]): MemberProcess {
  const own = [`--cluster-file=${path}`, `--name=${spec.name}`, `--data-dir=${spec.dataDir}`];
  return new MemberProcess(spec, [...own, ...flags], { tls: readClusterFile(path).client });
}

/** Replaces the addresses in a cluster file, as an operator does in an editor. */
export function listInClusterFile(path: string, specs: readonly MemberSpec[]): void {
  const members = Object.fromEntries(specs.map(({ name, clientPort }) => [name, `127.0.0.1:${clientPort}`]));
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), members }));
}

/** Calls the member as root, if data of this format has authentication enabled. */
export function asRoot({ endpoint, tls }: MemberProcess, format: number): HttpTarget {
  return { endpoint, tls, rootPassword: format >= firstFormats.users ? passwords.root : undefined };
}

export async function startAndWait(member: MemberProcess): Promise<void> {
  member.start();
  await member.ready(120_000);
}

export function readDataFormat(dataDir: string): number {
  const identity = readFileSync(join(dataDir, 'member', 'IDENTITY'), 'latin1');
  return Number(/^leasehold identity format (\d+)\n/.exec(identity)?.[1]);
}

/** The files under the folder, as relative paths with slashes. */
export function listFiles(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)).replaceAll(sep, '/'))
    .sort();
}

/** A forced start begins the second generation, and removes the first. */
function generationOf(dataDir: string): string {
  const names = readdirSync(join(dataDir, 'member'));
  return join(dataDir, 'member', names.includes('gen-2') ? 'gen-2' : 'gen-1');
}

/** Whether the WAL has lost its beginning, so that it cannot replace the backend. */
export function isWalTruncated(dataDir: string): boolean {
  return !readdirSync(join(generationOf(dataDir), 'log')).includes('000000000001.wal');
}

/** Puts a key, and waits until the backend has it. A shutdown does not write the backend. */
export async function putIntoBackend(target: HttpTarget, dataDir: string, key: string, lease = 0): Promise<void> {
  const value = `the value of ${key}`;
  await post(target, 'v3/kv/put', { key: btoa(key), value: btoa(value), lease });
  // LevelDB may delete a file while it is searched.
  await retry(() => ok(isStoredIn(dataDir, 'image', value), `the backend does not have ${key}`), 120_000, 10);
}

/** Whether the text is in the WAL or in the backend, neither of which is compressed. */
export function isStoredIn(dataDir: string, part: 'log' | 'image', text: string): boolean {
  const folder = generationOf(dataDir);
  return listFiles(folder).some((name) => name.startsWith(part) && readFileSync(join(folder, name)).includes(text));
}
