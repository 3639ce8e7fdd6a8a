/**
 * The stored data in `recorded/`, which earlier commits wrote. For a new data format, append a row and run
 * `node scripts/record-data.ts NAME`. A recording is never replaced, because it stands for data that users have.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import { pack, unpack } from 'msgpackr';
import type { Contents } from './contents.ts';

export interface Recording {
  readonly name: string;
  /** The data format in IDENTITY. The data uses the features of this format and of all earlier ones. */
  readonly format: number;
  /** The commit that wrote the data, and read the expected contents. */
  readonly commit: string;
  /** An earlier commit that created the cluster, and wrote its first keys. */
  readonly createdBy?: string;
  /** A later commit that failed to start on the directory, and set its backend aside. */
  readonly setAsideBy?: string;
  /** Set if the commit has no Compact call. */
  readonly cannotCompact?: true;
  /** Whether there is also a file from `leasectl snapshot save`. */
  readonly hasBackup?: true;
}

/** The last commit with backend format 2. */
const backend2 = '3999b8dfb1bdf3beb56e734617b1d9264b9272f2';
const firstRelease = 'de38a68810e5dddf26defcd1470e72ad8e509548';
/** A commit before version files. Its new clusters have format 4, so only upgraded ones have 2 or 3. */
const beforeVersionFiles = '2e6029a148ab2544556d4eba90ca0fca90bc8676';

export const recordings: readonly Recording[] = [
  { name: 'format-1-backend-2', format: 1, commit: backend2, cannotCompact: true },
  { name: 'format-1-set-aside', format: 1, commit: backend2, cannotCompact: true, setAsideBy: firstRelease },
  { name: 'format-1', format: 1, commit: firstRelease, hasBackup: true },
  { name: 'format-2', format: 2, commit: beforeVersionFiles, createdBy: backend2 },
  { name: 'format-3', format: 3, commit: beforeVersionFiles, createdBy: firstRelease },
  { name: 'format-4', format: 4, commit: beforeVersionFiles },
  // It has key versions both in LevelDB and in version files.
  {
    name: 'format-5',
    format: 5,
    commit: '732fa3340d3f9cc5fc16b948e3da2dcf2bbc644d',
    createdBy: firstRelease,
    hasBackup: true,
  },
  { name: 'format-6', format: 6, commit: 'e20942307a9fe61d3af32086ff9f86a1e63d036f', hasBackup: true },
  { name: 'format-7', format: 7, commit: '9470ffd3735fd0bccfb7077c7d7744b3ec49a7b6', hasBackup: true },
  { name: 'format-8', format: 8, commit: '305a40709625eb7da9d6c920874727d4bba0becc', hasBackup: true },
  { name: 'format-9', format: 9, commit: '81bfc934e8d2404228c9abb4a355f59312645a4a', hasBackup: true },
  // Release 0.7.0.
  { name: 'format-9-release', format: 9, commit: '2266871933860b78a09198a97dfddb9326587ed6', hasBackup: true },
];

/** The contents of a recording's JSON file. */
export interface Expected {
  /** The member's peer port at its first start, from which the early releases derived its ID. */
  readonly peerPort: number;
  readonly contents: Contents;
}

/** The names in a recording's archive. The cluster file has a secret that was generated for the recording. */
export const archived = { dataDir: 'n1', backup: 'backup.db', clusterFile: 'member.json' } as const;

function pathOf({ name }: Recording, extension: 'json' | 'msgpack.br'): string {
  return fileURLToPath(new URL(`recorded/${name}.${extension}`, import.meta.url));
}

/** Stores the files, by their relative paths. Brotli reduces a WAL segment of 16 MiB to a few kilobytes. */
export function saveRecording(recording: Recording, files: Record<string, Buffer>, expected: Expected): void {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
  writeFileSync(pathOf(recording, 'msgpack.br'), brotliCompressSync(pack(files), { params }), { flag: 'wx' });
  writeFileSync(pathOf(recording, 'json'), `${JSON.stringify(expected, undefined, 2)}\n`);
}

/** Writes the recording's files into the folder. */
export function unpackRecording(recording: Recording, folder: string): Expected {
  const archive = brotliDecompressSync(readFileSync(pathOf(recording, 'msgpack.br')), { chunkSize: 1 << 24 });
  for (const [name, bytes] of Object.entries(unpack(archive) as Record<string, Buffer>)) {
    const path = join(folder, name);
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    writeFileSync(path, bytes, { mode: 0o600 });
  }
  return JSON.parse(readFileSync(pathOf(recording, 'json'), 'utf8')) as Expected;
}
