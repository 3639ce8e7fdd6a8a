/**
 * `leasehold restore`: makes a member of a new cluster from the state of an old one. Owns the order, in which nothing is written before all
 * of the source was read and judged, and the new ids: they follow from the state, so members restored from different ones never meet.
 * Invariants: S1, S6, S8.
 */
import { realpath, rmdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { emptyBytes } from '../base/bytes.ts';
import { bumpDataFormat, oldestDataFormat, usersDataFormat } from '../base/data-format.ts';
import { createMember, memberExists } from '../disk/data-dir.ts';
import { DataDirError, fileSystemError, isFileSystemAnswer } from '../disk/data-dir-error.ts';
import { type DataPaths, dataPaths } from '../disk/data-paths.ts';
import type { DiskImage } from '../disk/disk-image.ts';
import { isThere } from '../disk/durable.ts';
import { lockDataDir } from '../disk/lock.ts';
import type { MemberConfig } from '../ops/config.ts';
import { dataDirMistake } from '../ops/config-files.ts';
import { removePath } from '../platform/files.ts';
import {
  type InitialMembership,
  initialMembership,
  memberIdOf,
  refuseInitialMembers,
  restoredClusterId,
} from '../raft/membership.ts';
import { settle } from '../server/first-members.ts';
import { systemAddresses } from '../server/network-places.ts';
import { StartFailure } from '../server/start-failure.ts';
import { bumpedRevisionMax, fixedBump } from '../state/bump.ts';
import { NO_MEMBER } from '../store/entry.ts';
import { encodeMembership } from '../store/membership.ts';
import { RestoreMistake } from './mistake.ts';
import { type RestoreOrder, readOrder } from './order.ts';
import { Progress } from './progress.ts';
import { makeRestoredImage, type RestoredRevision, restoredAt, type TakeOps } from './restored-image.ts';
import { holdsMember, openSource, placeOfSource } from './source.ts';
import { summaryOf } from './summary.ts';

/** Higher revisions come from a clock: this is September 2001 in microseconds. */
const clockRevisionMin = 1e15;

/** Resolves with the process's exit code; never rejects. `argv`: what follows the word restore. */
export async function runRestore(argv: readonly string[], env: NodeJS.ProcessEnv): Promise<number> {
  const read = readOrder(argv, env);
  if (read.type === 'print') {
    process.stdout.write(read.text);
    return 0;
  }
  if (read.type === 'refused') {
    process.stderr.write(`${read.line}\n`);
    return read.exitCode;
  }
  const progress = new Progress(process.stderr);
  try {
    const summary = await restore(read.order, progress);
    progress.show('');
    process.stdout.write(summary);
    return 0;
  } catch (error) {
    progress.show('');
    process.stderr.write(`leasehold restore: ${textOf(error, read.order)}\n`);
    return 1;
  }
}

function textOf(error: unknown, { source }: RestoreOrder): string {
  const known = isFileSystemAnswer(error) ? fileSystemError(source, 'be restored', error) : error;
  if (known instanceof RestoreMistake || known instanceof DataDirError || known instanceof StartFailure)
    return known.message;
  return known instanceof Error ? (known.stack ?? known.message) : String(known);
}

/** Returns the text for the operator. Leaves no trace of a failure. */
async function restore(order: RestoreOrder, progress: Progress): Promise<string> {
  const { config } = order;
  const paths = dataPaths(resolve(config.dataDir));
  const place = placeOfSource(order.source);
  await checkTarget(config, paths, place);
  const isNew = !(await isThere(paths.root));
  const lock = await lockDataDir(paths);
  let isDone = false;
  try {
    const summary = await restoreInto(paths, place, order, progress);
    isDone = true;
    return summary;
  } finally {
    await lock.release();
    if (!isDone) {
      await removePath(paths.memberNew);
      if (isNew) await removePath(paths.lock);
      if (isNew) await rmdir(paths.root).catch(() => undefined);
    }
  }
}

/** Changes nothing. `source` has no links in it. */
async function checkTarget(config: MemberConfig, paths: DataPaths, source: string): Promise<void> {
  if (await memberExists(paths)) {
    const remedy = 'name another directory, or move that one away';
    throw new RestoreMistake(`--data-dir: ${paths.root} already holds a member, which is left as it is; ${remedy}`);
  }
  const above = await directoriesAbove(paths.root);
  if (above.includes(source))
    throw new RestoreMistake(`--data-dir: ${paths.root} lies within the source, which is only read; name another`);
  for (const directory of above)
    if (await holdsMember(directory))
      throw new RestoreMistake(
        `--data-dir: ${paths.root} lies within ${directory}, which holds a member; name another`,
      );
  const mistake = dataDirMistake(paths.root)?.replace('leasehold: ', '') ?? config.initialMistake;
  if (mistake !== undefined) throw new RestoreMistake(mistake);
  if (config.discovery !== undefined)
    throw new RestoreMistake(
      'a restored member is not looked for by discovery; name all members with --initial-cluster',
    );
  if (config.initialDisputed !== undefined)
    await settle(config.initialDisputed, systemAddresses, new AbortController().signal);
}

/** The directory itself, if it exists, and those that it lies in, without links. */
async function directoriesAbove(path: string): Promise<readonly string[]> {
  const real = await realpath(path).catch(() => undefined);
  const above = dirname(path) === path ? [] : await directoriesAbove(dirname(real ?? path));
  return real === undefined ? above : [real, ...above];
}

async function restoreInto(paths: DataPaths, place: string, order: RestoreOrder, progress: Progress): Promise<string> {
  const { bump, config } = order;
  const source = await openSource(place, { ...order, scratch: join(paths.memberNew, 'source'), progress });
  const { contents } = source;
  const start = restoredRevision(contents.revision, bump);
  // A first pass writes nothing: it finds damage, and the digest that the ids are made of.
  const judged = await makeRestoredImage(
    contents,
    start,
    emptyBytes,
    async () => undefined,
    (keys) => progress.show(`reading: ${keys} keys`),
  );
  const { clusterId, membership } = newCluster(judged.digest, config);
  const self = membership.members.find(({ name }) => name === config.name);
  if (self === undefined) throw new RestoreMistake(`--initial-cluster: does not name this member, ${config.name}`);
  const pace = progress.of('writing', judged.keys);
  const contentsFormat = contents.auth().length === 0 ? oldestDataFormat : usersDataFormat;
  await createMember(paths, {
    identity: { clusterId, memberId: self.id },
    membership,
    base: restoredAt,
    dataFormat: start.bumpPending ? bumpDataFormat : contentsFormat,
    initial: { hardState: { term: restoredAt.term, vote: NO_MEMBER, commit: restoredAt.index }, entries: [] },
    fill: async (image) =>
      void (await makeRestoredImage(contents, start, encodeMembership(membership), writerOf(image), pace)),
  });
  return summaryOf({ order, source, place, paths, ...start, state: judged, clusterId, self, membership });
}

/** Does not read the clock, because members that are restored at different times must get equal images. */
function restoredRevision(source: number, bump: number | undefined): RestoredRevision {
  if (bump !== undefined) {
    if (Number.isSafeInteger(source + bump)) return { revision: source + bump, bumpPending: false };
    throw new RestoreMistake(`--bump-revision: ${source} plus ${bump} exceeds 2^53; use a smaller value`);
  }
  if (source + 2 * fixedBump > bumpedRevisionMax)
    throw new RestoreMistake(`the source's revision, ${source}, is too high for the default bump; set --bump-revision`);
  // A revision from a clock must stay behind the clock, or two restores within 1,000 s would start at the same revision.
  return { revision: source + (source < clockRevisionMin ? fixedBump : 1), bumpPending: true };
}

/** Equal on all members that are restored from equal states by the same flags. */
function newCluster(digest: string, { initialCluster, initialClusterToken }: MemberConfig): InitialMembership {
  const clusterOf = (token: string): InitialMembership => {
    const members = initialCluster.map((one) => ({ ...one, id: memberIdOf(token, one.name, one.peerUrls) }));
    const refusal = refuseInitialMembers(members);
    if (refusal !== undefined) throw new RestoreMistake(`--initial-cluster: ${refusal}`);
    return initialMembership(token, members);
  };
  const own = clusterOf(`restored ${digest} ${initialClusterToken}`);
  return { ...own, clusterId: restoredClusterId(own.clusterId, clusterOf(initialClusterToken).clusterId) };
}

function writerOf(image: DiskImage): TakeOps {
  return (ops) =>
    new Promise((done, failed) => {
      image.write({ ops, appliedIndex: restoredAt.index }, (error) => (error === undefined ? done() : failed(error)));
    });
}
