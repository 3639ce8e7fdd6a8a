/**
 * The IDENTITY file: the cluster and member ID, the current generation, and the boot counter, which counts the member's
 * starts. Replacing it is the commit point of a snapshot install. Together with `KnownBoots`, it detects a member that
 * was started from a stale copy of its directory. Invariants: S6 (wrong data directories are rejected), R11 (atomic
 * snapshot installation), S2 (corrupt data is never used).
 *
 * The counter alone cannot reveal a copy that is exactly one boot behind, because its next start has the number that
 * peers already know. Each boot therefore also has a random token, and peers remember the pair. A copy that restarts
 * several times before it reaches a peer overtakes the counter, so a member also presents the tokens of its earlier
 * boots.
 */
import { randomBytes } from 'node:crypto';
import { baseDataFormat, newestDataFormat, unknownFormatMessage } from '../../base/data-format.ts';
import { release } from '../../base/release.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import { readIfExists } from '../fs/durable.ts';
import { type ReplaceOptions, replaceFile } from '../fs/replace-file.ts';
import { formatChecksummed, formatId, parseChecksummed, parseCount, parseId } from './checksummed-text.ts';
import { corruptFileError, DataDirError, rejoinRemedy } from './error.ts';

/** The owner of a directory. */
export interface MemberKey {
  /** Hash of --initial-cluster-token and the first member list; the same on all members. */
  readonly clusterId: bigint;
  readonly memberId: MemberId;
}

/** The contents of IDENTITY. */
export interface Identity extends MemberKey {
  /** The highest data format that this directory may contain. */
  readonly dataFormat: number;
  /** Number of the current `gen-<g>` directory; from 1. */
  readonly generation: number;
  /** The number of times that this member has started. */
  readonly boot: number;
  /** Random for each start; 0 before the first. */
  readonly bootToken: bigint;
  /** The tokens of the preceding boots, newest first, without gaps. */
  readonly earlierTokens?: readonly bigint[] | undefined;
}

/** Identifies one start of a member. */
export type BootId = Pick<Identity, 'boot' | 'bootToken'>;

/** The number of boot tokens that fit in a peer handshake. */
const earlierTokensMax = 32;

export function formatIdentity(identity: Identity): string {
  const earlier = identity.earlierTokens ?? [];
  return formatChecksummed('identity', identity.dataFormat, [
    ['cluster', formatId(identity.clusterId)],
    ['member', formatId(identity.memberId)],
    ['generation', String(identity.generation)],
    ['boot', String(identity.boot)],
    ['token', formatId(identity.bootToken)],
    ['release', release],
    ...(earlier.length === 0 ? [] : [['earlier', earlier.map(formatId).join(' ')] as const]),
  ]);
}

/** Parses the file, ignoring unknown lines. Throws a `DataDirError` if it is damaged or in a newer format. */
export function parseIdentity(path: string, bytes: Buffer): Identity {
  const parsed = parseChecksummed('identity', newestDataFormat, bytes);
  if (parsed.type === 'damaged') throw corruptFileError(path, 'IDENTITY', parsed.reason);
  const values = new Map(parsed.lines);
  if (parsed.type === 'format') {
    const text = unknownFormatMessage('data format', parsed.format, newestDataFormat, values.get('release'));
    throw new DataDirError('format', path, text);
  }
  const clusterId = parseId(values.get('cluster'));
  const memberId = parseId(values.get('member'));
  const generation = parseCount(values.get('generation'));
  const boot = parseCount(values.get('boot'));
  const bootToken = parseId(values.get('token'));
  // Member IDs and generations are never 0.
  if (clusterId === undefined || !memberId || !generation || boot === undefined || bootToken === undefined) {
    throw corruptFileError(path, 'IDENTITY', 'a line is missing or wrong');
  }
  // 0 stands for an unknown token.
  const earlierTokens = values
    .get('earlier')
    ?.split(' ')
    .map((text) => parseId(text) ?? 0n);
  return { dataFormat: parsed.format, clusterId, memberId, generation, boot, bootToken, earlierTokens };
}

/** Throws a `DataDirError` if the file is missing or damaged. */
export async function readIdentity(path: string): Promise<Identity> {
  const bytes = await readIfExists(path);
  if (bytes === undefined) {
    throw new DataDirError('missing', path, `the IDENTITY file is missing from the member directory; ${rejoinRemedy}`);
  }
  return parseIdentity(path, bytes);
}

/** Replaces the file atomically; resolves when it would survive power loss. */
export async function writeIdentity(path: string, identity: Identity, options?: ReplaceOptions): Promise<void> {
  await replaceFile(path, formatIdentity(identity), options);
}

/** The identity for the next start. It takes effect once written. */
export function nextBoot(identity: Identity): Identity {
  const { boot, bootToken, earlierTokens: before = [] } = identity;
  const earlierTokens = boot === 0 ? undefined : [bootToken, ...before].slice(0, earlierTokensMax);
  const dataFormat = Math.max(identity.dataFormat, baseDataFormat);
  return { ...identity, dataFormat, boot: boot + 1, bootToken: randomBytes(8).readBigUInt64BE(), earlierTokens };
}
