/**
 * The file IDENTITY: the directory's owner, the current generation of image and log, and the number of starts. Rewriting it is the only
 * commit point of a snapshot install. Owns the file and its format. Together with `known-boots.ts` it detects older copies. Invariants: S6,
 * R11, S2.
 *
 * `boot` alone cannot tell a copy that is exactly one start behind, as both raise it to the same number. So each start also draws a random
 * token, and peers remember the pair. A copy that is started several times before it meets a peer passes that number, so a member also
 * shows the tokens of its earlier starts.
 */
import { randomBytes } from 'node:crypto';
import { newestDataFormat, release, unknownFormatText } from '../base/data-format.ts';
import type { MemberId } from '../store/entry.ts';
import { DataDirError, rejoinRemedy } from './data-dir-error.ts';
import { readIfThere } from './durable.ts';
import { type Replacing, replaceFile } from './replace-file.ts';
import { countOfText, idOfText, idText, openSealed, seal } from './sealed-text.ts';

/** The owner of a directory. */
export interface MemberKey {
  /** Hash of the token and the first member list; the same on all members. */
  readonly clusterId: bigint;
  readonly memberId: MemberId;
}

/** The contents of IDENTITY. */
export interface Identity extends MemberKey {
  /** The highest data format (`base/data-format.ts`) that this directory may contain. */
  readonly dataFormat: number;
  /** Number of the current `gen-<g>` directory; from 1. */
  readonly generation: number;
  /** Starts of this member; 0 before the first. */
  readonly boot: number;
  /** Random for each start; 0 before the first. */
  readonly bootToken: bigint;
  /** Those of the starts before, the latest first, without a gap. None in data format 1: 0.1.0 refuses a further line. */
  readonly earlierTokens?: readonly bigint[] | undefined;
}

/** As many as a hello has room for. */
const earlierTokensMax = 32;

/** The text of the file. Data format 1 must match release 0.1.0 exactly, which also reads it. */
export function identityText(identity: Identity): string {
  const earlier = identity.earlierTokens ?? [];
  return seal('identity', identity.dataFormat, [
    ['cluster', idText(identity.clusterId)],
    ['member', idText(identity.memberId)],
    ['generation', String(identity.generation)],
    ['boot', String(identity.boot)],
    ['token', idText(identity.bootToken)],
    ...(identity.dataFormat === 1 ? [] : [['release', release] as const]),
    ...(earlier.length === 0 ? [] : [['earlier', earlier.map(idText).join(' ')] as const]),
  ]);
}

/** Parses the file's bytes and skips lines with unknown names. Throws a refusal that names `path` if they are damaged. */
export function parseIdentity(path: string, bytes: Buffer): Identity {
  const opened = openSealed('identity', newestDataFormat, bytes);
  if (opened.type === 'damaged') throw damaged(path, opened.why);
  const values = new Map(opened.lines);
  if (opened.type === 'format') {
    const text = unknownFormatText('data format', opened.format, newestDataFormat, values.get('release'));
    throw new DataDirError('format', path, text);
  }
  const clusterId = idOfText(values.get('cluster'));
  const memberId = idOfText(values.get('member'));
  const generation = countOfText(values.get('generation'));
  const boot = countOfText(values.get('boot'));
  const bootToken = idOfText(values.get('token'));
  if (
    clusterId === undefined ||
    memberId === undefined ||
    memberId === 0n ||
    generation === undefined ||
    generation === 0 ||
    boot === undefined ||
    bootToken === undefined
  ) {
    throw damaged(path, 'a line is missing or wrong');
  }
  // 0 is a token that is not known.
  const earlierTokens = values
    .get('earlier')
    ?.split(' ')
    .map((text) => idOfText(text) ?? 0n);
  return { dataFormat: opened.format, clusterId, memberId, generation, boot, bootToken, earlierTokens };
}

/** Reads the file. Throws a refusal that names it if it is missing or damaged. */
export async function readIdentity(path: string): Promise<Identity> {
  const bytes = await readIfThere(path);
  if (bytes === undefined) {
    throw new DataDirError(
      'missing',
      path,
      `the member's identity is gone, though its directory is there; ${rejoinRemedy}`,
    );
  }
  return parseIdentity(path, bytes);
}

/** Replaces the file atomically; resolves when it would survive power loss. */
export async function writeIdentity(path: string, identity: Identity, replacing?: Replacing): Promise<void> {
  await replaceFile(path, identityText(identity), replacing);
}

/** The identity for the next start. It takes effect once written. */
export function nextBoot(identity: Identity): Identity {
  const { boot, bootToken, earlierTokens: before = [] } = identity;
  const earlierTokens =
    boot === 0 || identity.dataFormat === 1 ? undefined : [bootToken, ...before].slice(0, earlierTokensMax);
  return { ...identity, boot: boot + 1, bootToken: randomBytes(8).readBigUInt64BE(), earlierTokens };
}

function damaged(path: string, why: string): DataDirError {
  return new DataDirError('damaged', path, `the member's identity cannot be believed (${why}); ${rejoinRemedy}`);
}
