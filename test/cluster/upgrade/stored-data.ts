/** Fills a data directory, reads back its contents, and hashes its files, to compare them across releases. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { Client, type KeyValue } from '../../../src/client/client.ts';

/** Everything that clients can read. */
export interface Contents {
  readonly revision: string;
  /** Each key with its revisions, version, lease and value hash. Includes old versions of the key `history`. */
  readonly keys: readonly string[];
  /** Each lease with its granted TTL and keys. */
  readonly leases: readonly string[];
}

/** Megabytes are read and written here, and the machine may be busy. */
const longTimeout = { timeout: '60s' } as const;

/** Writes keys with and without leases, a key with history, a deletion, and `megabytes` values of 1 MB. */
export async function fill(endpoints: readonly string[], megabytes: number): Promise<void> {
  const client = new Client({ endpoints });
  try {
    for (let i = 0; i < 5; i++) {
      const { id } = await client.grant(`${10 + i}h`);
      await client.put(`leased/${i}`, `value ${i}`, { lease: id });
      await client.put(`plain/${i}`, `value ${i}`);
      await client.put('history', `version ${i}`);
    }
    await client.grant('20h');
    await client.delete('plain/0');
    const block = Buffer.alloc(1_000_000, 'leasehold ');
    for (let i = 0; i < megabytes; i++) {
      await client.put(`large/${i % 20}`, Buffer.concat([block, Buffer.from(`${i}`)]), longTimeout);
    }
    await client.put('last', 'put');
  } finally {
    await client.close();
  }
}

export async function readContents(endpoints: readonly string[]): Promise<Contents> {
  const client = new Client({ endpoints });
  try {
    const { revision } = await client.list({ prefix: 'last' }, longTimeout);
    const keys: string[] = [];
    const record = (kv: KeyValue | undefined): void => {
      if (kv === undefined) return;
      const { keyText, createRevision, modRevision, version, lease, value } = kv;
      const hash = createHash('sha256').update(value).digest('hex').slice(0, 16);
      keys.push(`${keyText} ${createRevision} ${modRevision} ${version} ${lease} ${hash}`);
    };
    for await (const kv of client.scan({ all: true }, { pageSize: 10, ...longTimeout })) record(kv);
    const history = await client.get('history', longTimeout);
    for (let at = history?.createRevision ?? 1n; at < (history?.modRevision ?? 1n); at++) {
      record(await client.get('history', { revision: at, ...longTimeout }));
    }
    const leases: string[] = [];
    for (const id of await client.leases(longTimeout)) {
      const { grantedTtl, keys: attached } = await client.timeToLive(id, { keys: true, ...longTimeout });
      leases.push(`${id} ${grantedTtl} ${attached.map((key) => Buffer.from(key).toString()).join(' ')}`);
    }
    return { revision: String(revision), keys, leases: leases.sort() };
  } finally {
    await client.close();
  }
}

/** Maps each path under the folder to the hash of its contents. */
export function hashFiles(folder: string): Record<string, string> {
  const found: Record<string, string> = {};
  for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    found[relative(folder, path)] = entry.isFile()
      ? createHash('sha256').update(readFileSync(path)).digest('hex')
      : 'a folder';
  }
  return found;
}

/** Starts a program that must reject the data. Returns its exit status and its last log lines. */
export async function startExpectingFailure(member: MemberProcess, program: string, limitMs = 30_000): Promise<string> {
  member.program = program;
  member.start();
  const endMs = performance.now() + limitMs;
  while (member.running && performance.now() < endMs) await pause(20);
  const ended = !member.running;
  await member.stop('SIGKILL');
  // Read several lines, because connection attempts by peers may be logged too.
  const logTail = member.logTail(5).replaceAll('\n', ' ');
  return `${ended ? `exit ${member.exits.at(-1)}` : 'still running'}: ${logTail}`;
}
