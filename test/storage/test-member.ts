/**
 * A member with real storage but no Raft. Like a node, it appends entries to the WAL, applies them, and periodically
 * writes the backend.
 */

import { initialLog, initialMembership } from '../../src/core/raft/confchange/bootstrap.ts';
import type { Entry, WriteGroup } from '../../src/core/raft/entry.ts';
import { StateMachine } from '../../src/core/state/state-machine.ts';
import type { BackendBatch, BackendRecord } from '../../src/core/store/backend.ts';
import { encodeCommand, packCommands } from '../../src/core/store/commands/codec.ts';
import { type BootOptions, type BootResult, bootMember } from '../../src/storage/boot.ts';
import { type CreateMemberOptions, createMember } from '../../src/storage/datadir/member.ts';
import { type DataPaths, dataPaths, generationPaths } from '../../src/storage/datadir/paths.ts';
import type { MemberStorage } from '../../src/storage/storage.ts';
import { fsWalProvider } from '../../src/storage/wal/fs-wal.ts';
import { scratchDirectory } from './scratch.ts';

export const memberId = 7n;
export const membership = initialMembership('test', [
  { id: memberId, name: 'n1', peerUrls: ['http://127.0.0.1:1'] },
  { id: 8n, name: 'n2', peerUrls: ['http://127.0.0.1:2'] },
  { id: 9n, name: 'n3', peerUrls: ['http://127.0.0.1:3'] },
]);
export const memberKey = { clusterId: membership.clusterId, memberId };
/** Small segments, so that a log has several and can be trimmed. */
export const walProvider = fsWalProvider({ segmentBytes: 16 * 1024 });
export const createOptions: CreateMemberOptions = {
  identity: memberKey,
  membership: membership.membership,
  initial: initialLog(membership.payload),
  walProvider,
};

/** Entry `index` of the one history all tests share: entry 1 is the configuration, then a grant and a put each. */
export function entryAt(index: number, term = 1): Entry {
  if (index === 1) return initialLog(membership.payload).entries[0] as Entry;
  const origin = { member: memberId, boot: 1, seq: index };
  const key = Buffer.from(`key ${index % 50}`);
  const commands = [
    encodeCommand({ origin, command: { type: 'grant', id: BigInt(index), ttlMs: 60_000 + index } }),
    encodeCommand({
      origin,
      command: {
        type: 'put',
        key,
        value: Buffer.from(`value ${index} ${'x'.repeat(100)}`),
        lease: BigInt(index),
        prevKv: false,
        ignoreValue: false,
        ignoreLease: false,
      },
    }),
  ];
  return { index, term, kind: 'commands', payload: packCommands(commands) };
}

/** The state after entries 1 … `index`. */
export function machineAt(index: number): StateMachine {
  const machine = new StateMachine();
  for (let i = 1; i <= index; i++) machine.apply(entryAt(i));
  return machine;
}

/** Returns the backend records of that state, in key order. */
export function recordsAt(index: number): BackendRecord[] {
  return backendRecords(machineAt(index));
}

/** Returns the records of a state machine from which no batch has been taken yet. */
export function backendRecords(machine: StateMachine): BackendRecord[] {
  const ops = [...(machine.takeBackendBatch()?.ops ?? [])];
  const records = ops.flatMap(({ key, value }) => (value === undefined ? [] : [{ key, value }]));
  return records.sort((a, b) => Buffer.compare(a.key, b.key));
}

export function writeLog(storage: MemberStorage, group: WriteGroup): Promise<void> {
  return new Promise((resolve, reject) => storage.writeLog(group, (error) => (error ? reject(error) : resolve())));
}

export function writeBackend(storage: MemberStorage, batch: BackendBatch): Promise<void> {
  return new Promise((resolve, reject) => storage.writeBackend(batch, (error) => (error ? reject(error) : resolve())));
}

/** Creates a member without starting it. */
export async function freshMember(): Promise<DataPaths> {
  const paths = dataPaths(await scratchDirectory());
  await createMember(paths, createOptions);
  return paths;
}

export function boot(paths: DataPaths, options: Partial<BootOptions> = {}): Promise<BootResult> {
  return bootMember(paths, { walProvider, ...options });
}

export interface RunOptions {
  /** Write entries up to here. */
  readonly upTo: number;
  /** The backend is written at multiples of this, and at no other index. */
  readonly backendEvery: number;
  /** Whether to trim the log after every backend write. */
  readonly dropLog?: boolean;
}

/** Starts the member, replays the WAL, writes further entries, and stops cleanly. Returns the final digest. */
export async function run(paths: DataPaths, { upTo, backendEvery, dropLog = false }: RunOptions): Promise<string> {
  const { storage, machine, entries, base } = await boot(paths);
  for (const entry of entries) if (entry.index > machine.appliedIndex) machine.apply(entry);
  const last = base.index + entries.length;
  for (let index = last + 1; index <= upTo; index++) {
    const entry = entryAt(index);
    await writeLog(storage, { hardState: { term: 1, vote: memberId, commit: index - 1 }, entries: [entry] });
    machine.apply(entry);
    if (index % backendEvery !== 0) continue;
    const batch = machine.takeBackendBatch();
    if (batch !== undefined) await writeBackend(storage, batch);
    if (dropLog) storage.dropLogUpTo(index);
  }
  await storage.close();
  return machine.digest();
}

export function memberGeneration(
  paths: DataPaths,
  generation = 1,
): { log: string; backend: string; directory: string } {
  return generationPaths(paths.member, generation);
}

/** Replays the whole WAL, closes the storage, and returns the resulting state. */
export async function stateAfterBoot(booted: BootResult): Promise<{ digest: string; index: number }> {
  for (const entry of booted.entries) if (entry.index > booted.machine.appliedIndex) booted.machine.apply(entry);
  await booted.storage.close();
  return { digest: booted.machine.digest(), index: booted.machine.appliedIndex };
}
