/** Files prepared in memory and then written together, so that no error leaves a certificate without its key. */
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import type { PemSource } from '../../credentials/pem.ts';
import { describeReadError } from './files.ts';
import { TlsConfigError } from './settings.ts';

export class StagedFiles {
  readonly #staged = new Map<string, string | Uint8Array>();

  /** Whether the file is staged or on disk. */
  has(path: string): boolean {
    return this.#staged.has(path) || existsSync(path);
  }

  /** The staged contents, or else those on disk. Throws a `TlsConfigError`. */
  read(path: string): PemSource {
    try {
      return { name: path, data: this.#staged.get(path) ?? readFileSync(path) };
    } catch (error) {
      throw new TlsConfigError(`${path}: ${describeReadError(error)}`);
    }
  }

  stage(path: string, data: string | Uint8Array): void {
    this.#staged.set(path, data);
  }

  /** Writes all files under temporary names before it renames any. Throws a `TlsConfigError`. */
  write(): void {
    const created: string[] = [];
    const targets: string[] = [];
    try {
      for (const [path, data] of this.#staged) {
        const directory = mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
        const target = existsSync(path) ? realpathSync(path) : path;
        created.push(directory ?? tempPath(target));
        const mode = /\.(key|p12|json)$/.test(path) ? 0o600 : 0o644;
        writeFileSync(tempPath(target), data, { flag: 'wx', flush: true, mode });
        copyPermissions(target, tempPath(target));
        targets.push(target);
      }
      for (const target of targets) renameSync(tempPath(target), target);
    } catch (error) {
      for (const path of created.filter(existsSync)) rmSync(path, { recursive: true, force: true });
      throw new TlsConfigError(
        `cannot write the certificates: ${(error as Error).message}; check the path, its permissions and free space`,
      );
    }
    this.#staged.clear();
  }
}

function tempPath(path: string): string {
  return `${path}.${process.pid}.tmp`;
}

/** A member that could read the old file must be able to read the new one. */
function copyPermissions(from: string, to: string): void {
  const old = statSync(from, { throwIfNoEntry: false });
  if (old === undefined) return;
  const { uid, gid } = statSync(to);
  if (uid !== old.uid || gid !== old.gid) chownSync(to, old.uid, old.gid);
  chmodSync(to, old.mode);
}
