/**
 * The header of a snapshot file of data format 1, which is only read. The file has this layout:
 *
 *     header    512 bytes   text: "leasehold snapshot format 1", then one line per field
 *     records               backend records in key order: key length u32, value length u32, key, value (big-endian)
 *     padding               zeros up to a multiple of 512
 *     hash      32 bytes    SHA-256 of all preceding bytes
 */

/** Incremented when the layout changes. Other formats are rejected. */
export const snapshotFileFormat = 1;
/** Size of the header, and the unit of padding. */
export const snapshotBlockBytes = 512;
export const snapshotHashBytes = 32;

export interface SnapshotFileHeader {
  /** Ids of the cluster and of the member that wrote the file, as 16 hexadecimal digits each. */
  readonly cluster: string;
  readonly member: string;
  /** The last log entry that the snapshot covers. */
  readonly index: number;
  readonly term: number;
  /** The store's revision at that entry. */
  readonly revision: number;
  /** The digest, as 32 hexadecimal digits; Maintenance.Hash returns the first 8. */
  readonly digest: string;
  /** Number of key versions. */
  readonly versions: number;
  readonly records: number;
  /** Bytes of the records. */
  readonly bytes: number;
}

const hexFields = { cluster: 16, member: 16, digest: 32 } as const;
const fieldOrder = [
  'cluster',
  'member',
  'index',
  'term',
  'revision',
  'digest',
  'versions',
  'records',
  'bytes',
] as const;

/** Returns the header text without padding. */
export function formatSnapshotHeader(header: SnapshotFileHeader): string {
  return `leasehold snapshot format ${snapshotFileFormat}\n${fieldOrder.map((name) => `${name} ${header[name]}\n`).join('')}`;
}

/** Parses a header, including its padding. Returns an error message if it is malformed. */
export function parseSnapshotHeader(block: string): SnapshotFileHeader | string {
  const text = block.replace(/\0*$/, '');
  const [title = '', ...lines] = text.split('\n');
  const format = /^leasehold snapshot format (\d{1,9})$/.exec(title)?.[1];
  if (format === undefined) return 'not a leasehold snapshot';
  if (Number(format) !== snapshotFileFormat) {
    return `format ${format}, but this release supports only ${snapshotFileFormat}`;
  }
  const fields = new Map(lines.map((line): [string, string] => [line.split(' ')[0] ?? '', line.split(' ')[1] ?? '']));
  const hex = (name: keyof typeof hexFields): string => {
    const value = fields.get(name) ?? '';
    return /^[0-9a-f]+$/.test(value) && value.length === hexFields[name] ? value : '';
  };
  const count = (name: string): number => (/^\d{1,16}$/.test(fields.get(name) ?? '') ? Number(fields.get(name)) : -1);
  const header: SnapshotFileHeader = {
    cluster: hex('cluster'),
    member: hex('member'),
    index: count('index'),
    term: count('term'),
    revision: count('revision'),
    digest: hex('digest'),
    versions: count('versions'),
    records: count('records'),
    bytes: count('bytes'),
  };
  return formatSnapshotHeader(header) === text ? header : 'its header is corrupt';
}

/** Returns the length of the file without the trailing hash. */
export function snapshotBodyBytes(recordBytes: number): number {
  return snapshotBlockBytes * (1 + Math.ceil(recordBytes / snapshotBlockBytes));
}
