/** Runs an earlier commit, fills its data directory, kills it, and stores the directory with what that commit reads. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { MemberSpec } from '../../cluster/launcher/layout.ts';
import type { MemberProcess } from '../../cluster/launcher/member-process.ts';
import { until } from '../../cluster/launcher/poll.ts';
import { firstFormats, passwords, post, readContents } from '../../test/cluster/upgrade/contents.ts';
import {
  asRoot,
  freeSpec,
  isStoredIn,
  isWalTruncated,
  listFiles,
  memberWithClusterFile,
  memberWithFlags,
  putIntoBackend,
  readDataFormat,
  removedName,
  startAndWait,
  walOnlyText,
} from '../../test/cluster/upgrade/recorded-member.ts';
import { archived, type Recording, saveRecording } from '../../test/cluster/upgrade/recordings.ts';
import { buildCommit } from '../../test/support/build-release.ts';
import {
  addAndRemoveLearner,
  changePeerUrl,
  enableAuth,
  padWal,
  put,
  removeMember,
  writeFeatures,
  writeKeys,
} from './writes.ts';

/** They name the host and the boot of its kernel. Without them, a member starts as on another machine. */
const omitted = ['LOCK/holder', 'LOCK/kernel'];
const paddingMegabytesMax = 200;

export async function record(recording: Recording): Promise<void> {
  const recorder = new Recorder(recording);
  try {
    await recorder.run();
  } finally {
    await recorder.close();
  }
}

class Recorder {
  readonly #recording: Recording;
  readonly #format: number;
  readonly #program: string;
  readonly #folder: string;
  readonly #clusterFile: string;
  readonly #members: MemberProcess[] = [];

  constructor(recording: Recording) {
    this.#recording = recording;
    this.#format = recording.format;
    this.#program = buildCommit(recording.commit);
    this.#folder = mkdtempSync(join(tmpdir(), 'leasehold-record-'));
    this.#clusterFile = join(this.#folder, archived.clusterFile);
  }

  async run(): Promise<void> {
    const spec = await freeSpec(this.#folder);
    const member = await this.#createCluster(spec);
    await this.#fillBackend(member);
    const revision = await this.#fillWalAndKill(member);
    const killed = join(this.#folder, 'killed');
    cpSync(member.dataDir, killed, { recursive: true });

    await startAndWait(member);
    // The start has moved a revision that follows the clock.
    const contents = { ...(await readContents(asRoot(member, this.#format), this.#format, revision)), revision };
    if (!contents.keys.some((line) => line.startsWith('tail/last '))) throw new Error('the last write is lost');
    const backup = this.#recording.hasBackup ? { [archived.backup]: this.#saveBackup(member) } : {};

    await member.stop('SIGKILL');
    rmSync(member.dataDir, { recursive: true });
    renameSync(killed, member.dataDir);
    if (this.#recording.setAsideBy !== undefined) await this.#setBackendAside(member, this.#recording.setAsideBy);
    const files = this.#readFiles(member);
    saveRecording(this.#recording, { ...files, ...backup }, { peerPort: spec.peerPort, contents });
  }

  async close(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.stop('SIGKILL')));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  async #start(spec: MemberSpec, program: string, ...flags: readonly string[]): Promise<MemberProcess> {
    // Hashing a password at the default cost would delay the last writes until the backend has them.
    const cost = program === this.#program && this.#format >= firstFormats.users ? ['--bcrypt-cost=4'] : [];
    const member =
      this.#format >= firstFormats.removedNames
        ? memberWithClusterFile(spec, this.#clusterFile, ...cost, ...flags)
        : memberWithFlags(spec, ...cost, ...flags);
    member.program = program;
    this.#members.push(member);
    await startAndWait(member);
    return member;
  }

  /** Returns the only member of a running cluster. */
  async #createCluster(spec: MemberSpec): Promise<MemberProcess> {
    if (this.#format >= firstFormats.removedNames) return await this.#createFromClusterFile(spec);
    const { createdBy, commit } = this.#recording;
    const first = await this.#start(spec, buildCommit(createdBy ?? commit));
    await writeKeys(first, 'first', 10);
    await putIntoBackend(first, first.dataDir, 'first/last');
    await first.stop('SIGTERM');
    if (this.#format >= firstFormats.bump) {
      const bumped = await this.#start(spec, this.#program, '--bump-revision-on-start');
      await bumped.stop('SIGTERM');
    }
    const member = await this.#start(spec, this.#program);
    if (this.#format >= firstFormats.membership) await addAndRemoveLearner(member);
    return member;
  }

  /** Such a cluster takes its revision from the clock. From format 8 on, it is also forced. */
  async #createFromClusterFile(spec: MemberSpec): Promise<MemberProcess> {
    const other = await freeSpec(this.#folder, removedName);
    const lost = this.#format >= firstFormats.skip ? [await freeSpec(this.#folder, 'lost')] : [];
    const peers = [spec, other, ...lost].map(({ name, clientPort }) => `${name}=127.0.0.1:${clientPort}`);
    execFileSync(process.execPath, [this.#program, 'init', `--out=${this.#folder}`, `--peers=${peers}`]);
    const start = (each: MemberSpec): Promise<MemberProcess> => this.#start(each, this.#program);
    const [member, removed, ...rest] = await Promise.all([start(spec), start(other), ...lost.map(start)]);
    await writeKeys(member, 'first', 10);
    await removeMember(member, removedName);
    await removed.stop('SIGTERM');
    if (rest.length === 0) return member;
    await Promise.all([member, ...rest].map((each) => each.stop('SIGKILL')));
    const forced = await this.#start(spec, this.#program, '--force-new-cluster', '--recovery-wait=0');
    await forced.stop('SIGTERM');
    return await start(spec);
  }

  /** Afterwards, the WAL no longer has these writes. */
  async #fillBackend(member: MemberProcess): Promise<void> {
    if (this.#format >= firstFormats.users) await enableAuth(member);
    const root = asRoot(member, this.#format);
    await writeFeatures(root, this.#format, 'backend', 30);
    const revision = await writeKeys(root, 'backend', 20);
    // The member records the TTL of a lock, which this key is with the lease 0x14.
    if (this.#format >= firstFormats.wait) await post(root, 'v3/kv/put', { key: btoa('lock/14'), lease: 20 });
    if (!this.#recording.cannotCompact) await post(root, 'v3/kv/compaction', { revision });
    for (let megabytes = 0; !isWalTruncated(member.dataDir); megabytes++) {
      if (megabytes === paddingMegabytesMax) throw new Error('the WAL keeps its first segment');
      await padWal(root);
    }
  }

  /** A member writes its backend once a second, so these writes directly follow one. Returns the last revision. */
  async #fillWalAndKill(member: MemberProcess): Promise<number> {
    const root = asRoot(member, this.#format);
    await putIntoBackend(root, member.dataDir, 'backend/last');
    await writeKeys(root, 'tail', 40, walOnlyText);
    await writeFeatures(root, this.#format, 'tail', 50);
    if (this.#format >= firstFormats.membership && member.tls === undefined) {
      await changePeerUrl(root, member.peerPort + 1);
    }
    const revision = Number(await put(root, 'tail/last', walOnlyText));
    await member.stop('SIGKILL');
    if (isStoredIn(member.dataDir, 'image', walOnlyText)) {
      throw new Error('the last writes reached the backend before the kill; run this again');
    }
    return revision;
  }

  async #setBackendAside(member: MemberProcess, commit: string): Promise<void> {
    member.program = buildCommit(commit);
    member.start();
    const isSetAside = () => listFiles(member.dataDir).some((name) => name.includes('/image.damaged'));
    await until(() => !member.running || member.logTail().includes('lost'), 'the failed start');
    await member.stop('SIGKILL');
    if (!isSetAside()) throw new Error(`${commit} left the backend in place:\n${member.logTail()}`);
  }

  #saveBackup(member: MemberProcess): Buffer {
    const path = join(this.#folder, archived.backup);
    const flags = [
      member.tls === undefined ? `--endpoints=${member.endpoint}` : `--cluster-file=${this.#clusterFile}`,
      ...(this.#format >= firstFormats.users ? [`--user=root:${passwords.root}`] : []),
    ];
    execFileSync(process.execPath, [join(this.#program, '../leasectl.js'), ...flags, 'snapshot', 'save', path]);
    return readFileSync(path);
  }

  #readFiles({ dataDir, tls }: MemberProcess): Record<string, Buffer> {
    const format = readDataFormat(dataDir);
    if (format !== this.#format) throw new Error(`the directory has format ${format}, not ${this.#format}`);
    const names = listFiles(dataDir)
      .filter((name) => !omitted.includes(name))
      .map((name) => `${archived.dataDir}/${name}`);
    if (tls !== undefined) names.push(archived.clusterFile);
    const files = Object.fromEntries(names.map((name) => [name, readFileSync(join(this.#folder, name))]));
    const withPath = names.filter((name) => files[name]?.includes(this.#folder));
    if (withPath.length > 0) throw new Error(`a path of this machine is in ${withPath}`);
    return files;
  }
}
