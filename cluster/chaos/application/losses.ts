/** Finds the fault that explains a lost lock, and groups the losses of one lease. Times are the journal's. */
import type { LockType } from './kinds.ts';
import { patternOf } from './names.ts';
import type { Fault } from './options.ts';

export interface InjectedFault {
  readonly fault: Fault;
  readonly text: string;
  /** The copy that it affected, if any. */
  readonly copy: number | undefined;
  readonly fromMs: number;
  /** Infinite while it lasts. */
  toMs: number;
}

export interface LostLock {
  readonly atMs: number;
  /** Undefined if the holder is not known to be a copy. */
  readonly copy: number | undefined;
  readonly type: LockType;
  readonly lock: string;
  readonly token: string;
  /** In hexadecimal. */
  readonly lease: string;
  readonly cause: string;
  /** The `text` of the fault that explains it. */
  readonly fault: string | undefined;
}

/** The locks that one lease has lost together. */
export type LossGroup = readonly [LostLock, ...LostLock[]];

/** A holder that has given up its lease deletes its keys one by one, within about this time. */
export const groupMsMax = 1_000;
const listedPartsMax = 4;

/**
 * The fault that explains why a copy lost a key that existed from `fromMs` to `toMs`: the one that killed its process,
 * or else the last that affected the copy or the members in that time.
 */
export function findFault(
  faults: readonly InjectedFault[],
  { copy, fromMs, toMs }: Pick<InjectedFault, 'copy' | 'fromMs' | 'toMs'>,
): InjectedFault | undefined {
  const possible = faults
    .filter((fault) => fault.fromMs <= toMs && fault.toMs >= fromMs)
    .filter((fault) => fault.copy === undefined || copy === undefined || fault.copy === copy);
  const kill = possible.find((each) => each.fault === 'kill-holder' && each.copy === copy && each.fromMs >= fromMs);
  return kill ?? possible.at(-1);
}

export function groupLosses(losses: readonly LostLock[]): readonly LossGroup[] {
  const groups: LossGroup[] = [];
  const latest = new Map<string, [LostLock, ...LostLock[]]>();
  for (const loss of losses.toSorted((a, b) => a.atMs - b.atMs)) {
    const key = `${loss.lease} ${loss.cause}`;
    const group = latest.get(key);
    if (group !== undefined && loss.atMs - group[0].atMs <= groupMsMax) group.push(loss);
    else {
      const added: [LostLock] = [loss];
      latest.set(key, added);
      groups.push(added);
    }
  }
  return groups;
}

/** Leaderships come first, and locks with similar names are counted. */
export function describeGroup(group: LossGroup): string {
  const [{ copy, cause }] = group;
  const ordered = group.toSorted((a, b) => Number(b.type === 'election') - Number(a.type === 'election'));
  const parts = [...Map.groupBy(ordered, ({ type, lock }) => `${type} ${patternOf(lock)}`).values()];
  const listed = parts.slice(0, listedPartsMax).map((part) => {
    return describeLock(part[0] as LostLock) + (part.length > 1 ? ` and ${part.length - 1} like it` : '');
  });
  const unlisted = parts.slice(listedPartsMax).flat().length;
  const locks = [...listed, ...(unlisted > 0 ? [`and ${unlisted} more`] : [])].join(', ');
  return `${copy === undefined ? 'a client' : `copy ${copy}`} lost ${locks}: ${cause}`;
}

export function describeLock({ type, lock, token }: Pick<LostLock, 'type' | 'lock' | 'token'>): string {
  const noun = { election: 'leadership of', job: 'lock', partitions: 'lock' }[type as string] ?? type;
  return `the ${noun} ${JSON.stringify(lock)} (token ${token})`;
}
