/**
 * The files through which the probe in a Node.js copy (probe-process.ts) tells the test what that copy holds. They are
 * files, because a process that is paused or blocked cannot answer a message.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Names the folder. */
export const probeVariable = 'LEASEHOLD_CHAOS_PROBE';

/** A hold that the application knows of, and has not begun to release. */
export interface ProbedHold {
  readonly copy: number;
  /** The `Date.now()` from which a fault would come in the middle of its work. */
  readonly readyMs: number;
}

/**
 * `held` has a `ProbedHold` for each token, and `lost` the reason why a leadership was lost. A token is in `waiting`
 * while its process waits for a fault. `flags` has `aiming` while the test looks for a holder, and `probed` once a
 * probe has seen a lock.
 */
const folders = ['held', 'lost', 'waiting', 'flags'] as const;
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

  tokens(folder: Folder): readonly bigint[] {
    return attempt(() => readdirSync(join(this.directory, folder)).map(BigInt)) ?? [];
  }

  #path(folder: Folder, name: string | bigint): string {
    return join(this.directory, folder, String(name));
  }
}

function attempt<Value>(action: () => Value): Value | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
