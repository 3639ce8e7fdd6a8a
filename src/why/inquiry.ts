/** Finds out whether a name is a lease, a key or a lock, and makes all lines about it. The caller knows how to ask members. */
import { type Account, accountOf, type Witness } from './account.ts';
import type { Holding, Holdings } from './holdings.ts';
import { lockModeOf } from './lock-mode.ts';
import { because, type Clock } from './sentence.ts';
import { clockText, holderRows, type Row, storyOf } from './story.ts';

/** Former holders that are shown. */
const pastMax = 3;
/** Current holders whose leases are explained. Each takes a request to every member. */
const explainedMax = 10;
/** Waiters that are listed by key. */
const waitersMax = 10;
/** As leases are printed: up to 16 hexadecimal digits, by the library with `0x`. */
const leaseText = /^(?:0x)?([0-9a-f]{1,16})$/i;

export interface Sources<W extends Witness> {
  /** One for each member. */
  witnessesOf(lease: bigint): Promise<readonly W[]>;
  pastOf(name: string, pastMax: number): Promise<Holdings>;
}

/** A lease, and what is told of it. */
export interface Told<W extends Witness> {
  readonly lease: bigint;
  readonly witnesses: readonly W[];
  readonly account: Account;
  readonly so: string;
  readonly rows: readonly Row[];
}

type Finding<W extends Witness> = { readonly rows: readonly Row[] } & (
  | { readonly type: 'lease'; readonly told: Told<W> }
  | {
      readonly type: 'key';
      readonly holders: readonly { readonly holding: Holding; readonly told: Told<W> | undefined }[];
      readonly waiting: readonly string[];
    }
  | { readonly type: 'nothing' }
);

export async function inquire<W extends Witness>(name: string, sources: Sources<W>): Promise<Finding<W>> {
  const digits = leaseText.exec(name)?.[1];
  const lease = digits === undefined ? undefined : await tell(sources, BigInt(`0x${digits}`));
  if (lease !== undefined && (lease.account.life ?? lease.account.end) !== undefined)
    return { type: 'lease', told: lease, rows: lease.rows };
  const { past, pastCount, present, waiting } = await sources.pastOf(name, pastMax);
  const holders = await Promise.all(
    [...past, ...present].map(async (holding, at) => ({
      holding,
      told: holding.lease === 0n || at >= past.length + explainedMax ? undefined : await tell(sources, holding.lease),
    })),
  );
  if (holders.length === 0) {
    // A member that does not tell may know the lease.
    const unsure = lease !== undefined && lease.account.missing.length > 0 ? lease.rows : [];
    const none = `no ${unsure.length > 0 ? '' : 'such lease, and no '}key of that name since the last compaction`;
    return { type: 'nothing', rows: [...unsure, [name, none]] };
  }
  const rows = holders.flatMap(({ holding, told }) => holderRows(holding, told?.account, told?.rows));
  if (pastCount > past.length) rows.unshift([name, `${pastCount - past.length} earlier holders are not shown`]);
  return { type: 'key', holders, waiting, rows: [...rows, ...modeRows(name, present), ...waiterRows(waiting)] };
}

/** Summarizes a read lock or a semaphore. */
function modeRows(name: string, present: readonly Holding[]): readonly Row[] {
  const holders = present.filter(({ key }) => key !== name);
  const { kind, capacity } = lockModeOf(name, holders[0]?.key ?? name);
  if (kind === 'semaphore') return [[name, `semaphore, ${holders.length} of ${capacity} permits held`]];
  return kind === 'shared'
    ? [[name, `read lock, ${holders.length} ${holders.length === 1 ? 'reader' : 'readers'}`]]
    : [];
}

function waiterRows(waiting: readonly string[]): readonly Row[] {
  return waiting
    .slice(0, waitersMax)
    .map((key, at) => (at === 0 ? ['  waiting', `${waiting.length}, next ${key}`] : ['  then', key]));
}

async function tell<W extends Witness>(sources: Sources<W>, lease: bigint): Promise<Told<W>> {
  const witnesses = await sources.witnessesOf(lease);
  const nowMs = Date.now();
  const clock: Clock = (agoMs) => clockText(nowMs - agoMs, nowMs);
  const account = accountOf(witnesses, nowMs);
  const so = account.life === undefined ? because(account, clock) : '';
  return { lease, witnesses, account, so, rows: storyOf(lease, account, so, clock) };
}
