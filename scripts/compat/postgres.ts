/** Finds the PostgreSQL server of this machine, and a user to run it as. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { runCommand } from './build-cache.ts';
import { MissingPrerequisite } from './client.ts';

export function postgresBin(): string {
  const home = '/usr/lib/postgresql';
  const found = (existsSync(home) ? readdirSync(home) : []).sort().map((version) => join(home, version, 'bin'));
  const bin = found.findLast((each) => existsSync(join(each, 'initdb')));
  if (bin === undefined) throw new MissingPrerequisite("there is no PostgreSQL server (Debian's postgresql)");
  return bin;
}

/** PostgreSQL refuses to run as root. */
export async function findUnprivilegedUser(): Promise<{ readonly uid: number; readonly gid: number } | undefined> {
  if (process.getuid?.() !== 0) return undefined;
  const [uid = 0, gid = 0] = (await runCommand('sh', ['-c', 'id -u postgres; id -g postgres']))
    .trim()
    .split('\n')
    .map(Number);
  return { uid, gid };
}
