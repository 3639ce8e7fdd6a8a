/**
 * Makes sure that the data directory of a member with a cluster file holds a usable member. If it does not, the process
 * enrolls as a newcomer, and creates one (docs/decisions/0073).
 * Invariants: S13 (one cluster per cluster file), S6 (wrong data directories are rejected).
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isReport } from '../../core/node/enrollment/inquiry.ts';
import { type Admission, Newcomer } from '../../core/node/enrollment/newcomer.ts';
import { emptyLog, initialLog } from '../../core/raft/confchange/bootstrap.ts';
import { encodeMembership } from '../../core/raft/confchange/membership.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import {
  type Binding,
  deleteBumpRequest,
  deleteFoundingId,
  readBinding,
  readFoundingId,
  requestBump,
  saveFoundingId,
  setMemberAside,
  writeBinding,
} from '../../storage/datadir/enrollment-files.ts';
import { DataDirError, fileSystemError, isSyscallError, withoutAdvice } from '../../storage/datadir/error.ts';
import { inspectDataDir } from '../../storage/datadir/inspect.ts';
import { lockDataDir } from '../../storage/datadir/lock.ts';
import { createMember, memberExists } from '../../storage/datadir/member.ts';
import { type DataPaths, dataPaths, type MemberPaths, memberPaths } from '../../storage/datadir/paths.ts';
import { markForced, wasForced } from '../../storage/force-new-cluster.ts';
import { inquire } from '../../transport/peer/inquiry.ts';
import { defaultTimings } from '../../transport/peer/timings.ts';
import type { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import type { ClusterFileConfig } from '../config/cluster-file.ts';
import type { MemberConfig } from '../config/config.ts';
import { markFounded } from '../config/founded-marker.ts';
import { checkMisnamedDataDir } from '../config/preflight.ts';
import type { Logger } from '../log/logger.ts';
import { checkClientPorts } from '../network/listen.ts';
import { openNewcomerPort } from '../network/peer-port.ts';
import { StartupError } from '../startup-error.ts';
import { enroll } from './enroll.ts';

export interface DataDirOptions {
  readonly config: MemberConfig;
  readonly file: ClusterFileConfig;
  readonly acceptor: TlsAcceptor | undefined;
  readonly log: Logger;
}

/** The data of an earlier epoch is `obsolete`, and does not keep a cluster from being founded. */
type Contents =
  | { readonly type: 'usable' | 'empty' | 'obsolete' }
  | { readonly type: 'unusable'; readonly cause: string };

/** Whether the error says that a member's files are damaged or outdated, so that a new member must take its place. */
export function isUnusableData(error: unknown, { member, migrating }: DataPaths): error is DataDirError {
  if (!(error instanceof DataDirError) || error.path === migrating) return false;
  return error.kind === 'damaged' || error.kind === 'missing' || error.path === memberPaths(member).disowned;
}

/**
 * `damage` is the error of a start that has just failed. Resolves with `removed` if an operator has removed this name.
 * Throws a `StartupError`, a `DataDirError` or the abort reason of `stop`.
 */
export async function prepareDataDir(
  options: DataDirOptions,
  damage: DataDirError | undefined,
  stop: AbortSignal,
): Promise<'existing' | 'created' | 'removed'> {
  const { config, file } = options;
  const paths = dataPaths(config.dataDir);
  const misnamed = (await memberExists(paths)) ? undefined : checkMisnamedDataDir(config.dataDir);
  if (misnamed !== undefined) throw new StartupError(misnamed);
  await checkClientPorts(config);
  const lock = await lockDataDir(paths);
  try {
    const binding = { fileId: file.contents.member.id, epoch: file.contents.member.epoch, name: config.name };
    const contents = await inspectContents(paths, binding, damage);
    if (contents.type !== 'usable') {
      const admission = await enrollNewcomer(options, paths, contents, stop);
      if (admission === 'removed') return admission;
      await replaceMember(options, paths, admission, binding);
    }
    await deleteFoundingId(paths);
    if ((await readBinding(paths)) === undefined) await writeBinding(memberPaths(paths.member), binding);
    if (config.forceNewCluster && !(await wasForced(paths))) {
      await checkNoMajority(options, stop);
      // The survivor may have lagged behind, and its next start may lack the flag (S15).
      await requestBump(paths);
    }
    return contents.type === 'usable' ? 'existing' : 'created';
  } catch (error) {
    throw isSyscallError(error) ? fileSystemError(paths.root, 'use the data directory', error) : error;
  } finally {
    await lock.release();
  }
}

/** Call it once the member serves. Never rejects. */
export async function recordServing({ config, file, log }: DataDirOptions): Promise<void> {
  await deleteBumpRequest(dataPaths(config.dataDir));
  if (Date.now() >= file.foundUntilMs) return;
  if (file.path !== undefined && (await markFounded(file.path, file.contents.member))) return;
  log.info('the cluster file cannot be marked as used, and may found a cluster until its deadline', {
    deadline: file.contents.member.foundUntil,
  });
}

/** A member without a binding was restored, or started with etcd's flags. It is bound to this file. */
async function inspectContents(
  paths: DataPaths,
  binding: Binding,
  damage: DataDirError | undefined,
): Promise<Contents> {
  const stored = (await readBinding(paths)) ?? binding;
  if (stored.fileId !== binding.fileId) {
    const remedy = `use that file or another --data-dir; to keep the data under this file, delete ${memberPaths(paths.member).cluster} on all members`;
    throw new StartupError(`--cluster-file: the data in ${paths.root} belongs to another cluster file; ${remedy}`);
  }
  if (stored.epoch > binding.epoch) {
    const cause = `the file predates the --start-over from which the data in ${paths.root} comes`;
    throw new StartupError(`--cluster-file: ${cause}; use the current file`);
  }
  if (stored.epoch < binding.epoch) return { type: 'obsolete' };
  if (stored.name !== binding.name) {
    const remedy = `use --name=${stored.name}, or another --data-dir`;
    throw new StartupError(`--name: ${paths.root} has the data of member ${stored.name}; ${remedy}`);
  }
  try {
    if (damage !== undefined) throw damage;
    return { type: (await inspectDataDir(paths)) === undefined ? 'empty' : 'usable' };
  } catch (error) {
    if (!isUnusableData(error, paths)) throw error;
    return { type: 'unusable', cause: withoutAdvice(error.message) };
  }
}

/** Throws if the others can serve, because a forced member would be a second cluster beside them. */
async function checkNoMajority({ file, acceptor }: DataDirOptions, stop: AbortSignal): Promise<void> {
  const inquiry = { type: 'status', name: file.name, id: 1n, url: file.url, replaces: NO_MEMBER } as const;
  const urls = [...file.peerUrls].flatMap(([name, url]) => (name === file.name ? [] : [url]));
  const answers = await Promise.all(
    urls.map((url) => inquire(url, inquiry, { timings: defaultTimings, tls: acceptor }, stop)),
  );
  stop.throwIfAborted();
  const running = answers.filter(isReport).filter(({ state }) => state === 'running' || state === 'starting');
  if (2 * running.length <= file.peerUrls.size && !running.some(({ cluster }) => cluster?.isLeader)) return;
  const cause = `the cluster can serve without this member, with ${running.map(({ name }) => name).join(' and ')}`;
  throw new StartupError(`--force-new-cluster: ${cause}; remove the flag, or stop those members for good`);
}

async function enrollNewcomer(
  { config, file, acceptor, log }: DataDirOptions,
  paths: DataPaths,
  contents: Contents,
  stop: AbortSignal,
): Promise<Admission | 'removed'> {
  if (!file.url.startsWith('https:')) {
    throw new StartupError(
      '--initial-advertise-peer-urls: a member without data joins only over https://; remove the flag',
    );
  }
  if (contents.type === 'unusable') {
    log.warn(`${contents.cause}; asking the cluster whether a new member may take this one's place`);
  } else if (contents.type === 'obsolete') log.warn(`the data in ${paths.root} predates --start-over, and is not used`);
  else log.info('empty data directory: looking for the other members', { name: config.name });
  const newcomer = new Newcomer({
    name: config.name,
    url: file.url,
    listed: file.peerUrls,
    foundUntilMs: file.foundUntilMs,
    startMs: Date.now(),
    hasData: contents.type === 'unusable',
    foundingId: await readFoundingId(paths),
    newId: () => randomBytes(8).readBigUInt64LE() || 1n,
    saveFoundingId: (id) => saveFoundingId(paths, id),
  });
  // A failed write must end the wait, because the founder would only see a closed connection.
  let failure: unknown;
  const peers = await openNewcomerPort(config, acceptor, log.child('peer'), {
    answerInquiry: async (inquiry) => {
      try {
        return newcomer.report(inquiry, Date.now());
      } catch (error) {
        failure = error;
        return undefined;
      }
    },
    onDialed: (url) => newcomer.onDialed(url, Date.now()),
  });
  try {
    return await enroll(newcomer, {
      ask: (url, inquiry) => peers.inquire(url, inquiry, stop),
      sleep: async (ms) => {
        if (failure !== undefined) throw failure;
        // `sleep` rejects with an error of its own, but only the abort reason counts as a clean stop.
        await sleep(ms, undefined, { signal: stop }).catch(() => stop.throwIfAborted());
      },
      wallMs: Date.now,
      onWaiting: (text, isLasting) => stop.aborted || log[isLasting ? 'warn' : 'info'](text),
    });
  } finally {
    await peers.close();
  }
}

async function replaceMember(
  { config, log }: DataDirOptions,
  paths: DataPaths,
  admission: Admission,
  binding: Binding,
): Promise<void> {
  const { clusterId, memberId, membership } = admission;
  const isFounding = membership.change === undefined;
  const oldPath = await setMemberAside(paths, new Date());
  if (oldPath !== undefined) log.warn(`the previous data is now in ${oldPath}; delete it when you no longer need it`);
  const initial = isFounding ? initialLog(encodeMembership(membership)) : emptyLog;
  const addFiles = async (files: MemberPaths): Promise<void> => {
    await writeBinding(files, binding);
    // A forgotten flag would make the new member leave its cluster at once.
    if (config.forceNewCluster) await markForced(files);
  };
  await createMember(paths, { identity: { clusterId, memberId }, membership, initial, addFiles });
  log.info(isFounding ? 'founding the cluster' : 'joining the cluster', { member: memberId, cluster: clusterId });
}
