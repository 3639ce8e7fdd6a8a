/**
 * The files through which the probe in a Node.js copy (probe-process.ts) tells the test what that copy holds. They are
 * files, because a process that is paused or blocked cannot answer a message.
 */
import fs from 'node:fs';
import { join } from 'node:path';

/** Taken before the probe or the application replaces any. */
const { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } = fs;

/** Names the folder. */
export const probeVariable = 'LEASEHOLD_CHAOS_PROBE';

/** A hold that the application knows of, and has not begun to release. */
export interface ProbedHold {
  readonly copy: number;
  /** The `Date.now()` of its start. */
  readonly sinceMs: number;
}

/** A pause point (probe-points.ts) that the hold with `token` has reached. */
export interface ProbedPoint {
  readonly token: string;
  /** The same in all copies. */
  readonly id: string;
  /** The file and line, with those of its callers. */
  readonly place: string;
  /** False for a call that is known only to read or to wait. */
  readonly mayWrite: boolean;
  /** How many other points the hold had reached. */
  readonly order: number;
  /** How long the hold had lasted. */
  readonly afterMs: number;
  /** One hold has reached it twice, so it is in a loop. */
  readonly isRepeated: boolean;
}

/** Stands for the end of any hold among the IDs of points. */
export const holdEnd = 'end';

/**
 * `held` has a `ProbedHold` for each token, `lost` the reason why a leadership was lost, and `points` each new
 * `ProbedPoint` until the test has read it. While a process waits for a fault, `waiting` has the ID of the point for
 * its token. `flags` has the IDs of the `wanted` points while the test looks for a holder, and `probed` once a probe
 * has seen a lock.
 */
const folders = ['held', 'lost', 'points', 'waiting', 'flags'] as const;
type Folder = (typeof folders)[number];

/** No method but `create` throws, because the probe must not disturb an application that cannot use the files. */
export class ProbeFiles {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  create(): void {
    for (const folder of folders) mkdirSync(join(this.directory, folder), { recursive: true });
  }

  has(folder: Folder, name: string | bigint): boolean {
    return existsSync(this.#path(folder, name));
  }

  /** Undefined if the file is absent or incomplete. */
  read<Value>(folder: Folder, name: string | bigint): Value | undefined {
    return attempt(() => JSON.parse(readFileSync(this.#path(folder, name), 'utf8')));
  }

  write(folder: Folder, name: string | bigint, value: unknown = true): void {
    attempt(() => writeFileSync(this.#path(folder, name), JSON.stringify(value)));
  }

  remove(folder: Folder, name: string | bigint): void {
    attempt(() => rmSync(this.#path(folder, name), { force: true }));
  }

  list(folder: Folder): readonly string[] {
    return attempt(() => readdirSync(join(this.directory, folder))) ?? [];
  }

  #path(folder: Folder, name: string | bigint): string {
    return join(this.directory, folder, String(name));
  }
}

/** Undefined if `action` throws. */
export function attempt<Value>(action: () => Value): Value | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
