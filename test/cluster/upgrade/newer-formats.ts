/** Simulates data from a future release by giving each file an unknown format version and valid checksums. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { crc32 } from '../../../src/base/binary/crc.ts';
import { formatSnapshotHeader, snapshotBlockBytes } from '../../../src/base/snapshot-header.ts';
import { storagePaths } from '../support/helpers.ts';

export const newerFormat = 999;

/** For each versioned part of a data directory, a function that raises its format version. */
export const newerFormats: Readonly<Record<string, (member: MemberProcess) => Promise<void> | void>> = {
  IDENTITY: (member) => raiseTextFile(join(member.dataDir, 'member', 'IDENTITY')),
  PEERS: (member) => raiseTextFile(join(member.dataDir, 'member', 'PEERS')),
  'the OWNER of the backend': (member) => raiseTextFile(join(storagePaths(member).backend, 'OWNER')),
  'the backend': (member) => raiseBackend(storagePaths(member).backend),
  'the WAL': (member) => raiseWal(storagePaths(member).wal),
};

/** A MEMBERS file in a newer format is ignored and rewritten from the state. */
export function raiseMembers(member: MemberProcess): void {
  raiseTextFile(join(member.dataDir, 'member', 'MEMBERS'));
}

/** Writes an empty snapshot file with a future format version. */
export function writeNewerSnapshot(path: string): void {
  const [id, digest] = ['0123456789abcdef', '0'.repeat(32)];
  const counts = { index: 1, term: 1, revision: 1, versions: 0, records: 0, bytes: 0 };
  const header = formatSnapshotHeader({ cluster: id, member: id, digest, ...counts }).replace(
    /\d+\n/,
    `${newerFormat}\n`,
  );
  const body = Buffer.from(header.padEnd(snapshotBlockBytes, '\0'), 'latin1');
  writeFileSync(path, Buffer.concat([body, createHash('sha256').update(body).digest()]));
}

/** Rewrites a text file that has its format version in the first line and a CRC in the last. */
function raiseTextFile(path: string): void {
  const text = readFileSync(path, 'latin1');
  const body = text.slice(0, text.lastIndexOf('crc ')).replace(/ format \d+\n/, ` format ${newerFormat}\n`);
  writeFileSync(path, `${body}crc ${crc32(Buffer.from(body, 'latin1')).toString(16).padStart(8, '0')}\n`, 'latin1');
}

/** The meta record has the key 00 and begins with its format (u16); a CRC of key and value ends each record. */
async function raiseBackend(directory: string): Promise<void> {
  const db = new Level<Uint8Array, Uint8Array>(directory, {
    keyEncoding: 'view',
    valueEncoding: 'view',
    compression: false,
  });
  const key = Uint8Array.of(0);
  const value = Buffer.from((await db.get(key)) ?? []);
  value.writeUInt16BE(newerFormat, 0);
  const end = value.length - 4;
  value.writeUInt32BE(crc32(Buffer.concat([key, value.subarray(0, end)])), end);
  await db.put(key, value);
  await db.close();
}

/** The first sector of a segment is its header, with a CRC of the rest at offset 8 and the format version at 12. */
function raiseWal(directory: string): void {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    const bytes = readFileSync(path);
    bytes.writeUInt32LE(newerFormat, 12);
    bytes.writeUInt32LE(crc32(bytes.subarray(12, 512)), 8);
    writeFileSync(path, bytes);
  }
}
