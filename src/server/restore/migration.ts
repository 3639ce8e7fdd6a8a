/**
 * What `leasehold restore --migrate` keeps of a stopped etcd cluster, so that its clients see only a restart: the
 * history, the revision, the cluster ID, and a Raft term that does not go back (docs/decisions/0063).
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { defineLayout } from '../../base/binary/layout.ts';
import { asBuffer } from '../../base/bytes.ts';
import { asBytes, asNumber, decodeFields } from '../../storage/format/bbolt/messages.ts';
import { openFile } from '../../storage/snapshot/open-file.ts';
import type { RestoredRevision } from './backend.ts';
import type { Contents } from './contents.ts';
import { RestoreError } from './error.ts';
import type { RestoreOptions } from './options.ts';
import type { Source } from './source.ts';

/**
 * Patroni rejects a member whose term is below one that it has seen in the cluster. Elections may have followed the
 * last applied entry.
 */
const termMargin = 1_000;
/** Assumed for etcd 3.4: three years of one election per second. */
const unknownTerm = 100_000_000;
/** The type of the WAL record that has the member ID and the cluster ID. It is the second record of every segment. */
const metadataRecord = 1;
/** A record is this header, a `walpb.Record`, and padding. The length is little-endian, and excludes the padding. */
const recordHeader = defineLayout({ length: 4, paddingInfo: 4 });
const recordAlignment = 8;
const segmentHeadBytes = 512;
const missingWalNote =
  "etcd's WAL was not found, so its clean shutdown was not verified; make its --wal-dir readable here";
const snapshotNote =
  "WARNING: if etcd served any write after this snapshot, locks can get two holders with the same token; unless you are sure that it did not, convert etcd's stopped data directory, or restore without --migrate";

export interface Migration {
  readonly contents: Contents;
  readonly start: RestoredRevision;
  readonly keyCount: number;
  readonly appliedIndex: number;
  /** Undefined only in a dry run. */
  readonly clusterId: bigint | undefined;
  readonly term: number;
  /** Messages for the operator. */
  readonly notes: readonly string[];
}

export function planMigration({ etcd, contents }: Source, options: RestoreOptions): Migration {
  if (etcd === undefined) throw new RestoreError(`--migrate: ${options.source} holds no data of etcd; omit the flag`);
  const { state, walDirectory } = etcd;
  const storedId = walDirectory !== undefined && existsSync(walDirectory) ? inspectWal(walDirectory) : undefined;
  const clusterId = options.clusterId ?? storedId;
  if (storedId !== undefined && storedId !== clusterId) {
    throw new RestoreError(`--cluster-id: the source belongs to cluster ${storedId.toString(16)}; omit the flag`);
  }
  if (clusterId === undefined && !options.dryRun) {
    const remedy =
      walDirectory === undefined
        ? 'stop etcd and name its data directory, or restore this file without --migrate, which is safe with any snapshot'
        : "name etcd's data directory and its --wal-dir, or add --cluster-id";
    throw new RestoreError(`--migrate: ${options.source} has no WAL with the cluster ID; ${remedy}`);
  }
  const { revision, compactRevision, keyCount, appliedIndex, appliedTerm = unknownTerm } = state;
  return {
    contents: {
      revision,
      lockTtlMs: contents.lockTtlMs,
      leases: () => contents.leases(),
      auth: () => contents.auth(),
      versions: () => state.history(),
    },
    start: { revision, compactRevision },
    keyCount,
    appliedIndex,
    clusterId,
    term: appliedTerm + termMargin,
    notes: [
      ...(walDirectory === undefined && !options.dryRun ? [snapshotNote] : []),
      ...(walDirectory !== undefined && storedId === undefined ? [missingWalNote] : []),
    ],
  };
}

/**
 * Returns the cluster ID. Throws unless etcd has shut down gracefully, which flushes its database and removes its next
 * WAL segment.
 */
function inspectWal(directory: string): bigint | undefined {
  const paths = readdirSync(directory).map((name) => join(directory, name));
  const spare = paths.find((path) => path.endsWith('.tmp'));
  if (spare !== undefined) {
    // The lock of a running etcd is not always visible, for example from another machine.
    const cause = `${spare} shows that etcd was killed or is still running, so its database may lack acknowledged writes`;
    const remedy = 'start any etcd members that are down, and stop all with SIGTERM once they are healthy';
    throw new RestoreError(
      `--migrate: ${cause}; ${remedy} (docs/operate/migrating-from-etcd.md#if-a-conversion-fails)`,
    );
  }
  const segment = paths.find((path) => path.endsWith('.wal'));
  return segment === undefined ? undefined : readClusterId(segment);
}

function readClusterId(segment: string): bigint | undefined {
  const file = openFile(segment);
  const head = file.read(0, Math.min(segmentHeadBytes, file.length));
  file.close();
  for (let offset = 0; offset + recordHeader.size < head.length;) {
    const length = head.readUInt32LE(offset + recordHeader.length);
    const start = offset + recordHeader.size;
    const [type, , data] = decodeFields(head.subarray(start, start + length), 3) ?? [];
    if (type === metadataRecord) {
      const [, clusterId] = decodeFields(asBuffer(asBytes(data)), 2) ?? [];
      return BigInt.asUintN(64, BigInt(asNumber(clusterId))) || undefined;
    }
    offset = start + recordAlignment * Math.ceil(length / recordAlignment);
  }
  return undefined;
}
