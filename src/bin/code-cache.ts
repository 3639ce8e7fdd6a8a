/**
 * Runs a bundled program with the code that V8 compiled for it in earlier runs (docs/decisions/0081). The cache only
 * saves time: if it is missing, damaged, foreign or unwritable, the program is compiled as usual.
 */
import {
  closeSync,
  constants,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  type Stats,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { userInfo } from 'node:os';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';

/** Each program, release and version of Node.js has its own file, of about 2 MB. */
const filesMax = 16;
/** A file has a checksum and the length of the code, then the code, and then the names of the uses that it covers. */
const headerBytes = 8;

interface CacheFile {
  readonly path: string;
  /** Identifies the program's text and the Node.js that runs it. V8 itself compares only the length of the text. */
  readonly key: number;
}

let running: { readonly file: CacheFile; readonly script: Script; readonly uses: string[] } | undefined;

/** Runs the CommonJS bundle at `path`. Returns false, without running it, if the caller must `require` it instead. */
export function runWithCodeCache(path: string): boolean {
  // Node.js applies source maps only to the modules that it loads itself.
  if (process.sourceMapsEnabled || process.env['NODE_DISABLE_COMPILE_CACHE']) return false;
  const folder = attempt(openFolder);
  if (folder === undefined) return false;
  const source = readFileSync(path);
  const node = [process.execPath, process.version, process.env['NODE_OPTIONS'], ...process.execArgv];
  const key = crc32(source, crc32(node.join('\n')));
  const file = { path: join(folder, `${basename(path, '.cjs')}-${key.toString(16)}`), key };
  const cached = attempt(() => read(file));
  const script = new Script(`(function (require, module, __filename, __dirname) {${source}\n})`, {
    filename: path,
    ...(cached && { cachedData: cached.code }),
  });
  running = { file, script, uses: cached === undefined || script.cachedDataRejected ? [] : cached.uses };
  script.runInThisContext()(createRequire(path), { exports: {} }, path, dirname(path));
  return true;
}

/**
 * V8 compiles a function at its first call. This adds the functions that have run to the cache, unless it already
 * covers this `use` of the program, such as a command. Call it before V8's flags change, or V8 will reject the code.
 */
export function saveCodeCache(use: string): void {
  if (running === undefined || running.uses.includes(use)) return;
  const { file, script, uses } = running;
  uses.push(use);
  attempt(() => write(file, script, uses));
}

/** Whether `saveCodeCache` has work to do for this use. */
export function needsSaving(use: string): boolean {
  return running?.uses.includes(use) === false;
}

function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

/** The cache is executed, so it must not be in a folder of another user, whose variables `sudo -E` passes on. */
function openFolder(): string | undefined {
  const { XDG_CACHE_HOME: chosen, HOME: home } = process.env;
  // Tools that trace a deployment would evaluate a direct call of `userInfo`, and copy the whole folder.
  const ownHome = attempt(() => userInfo().homedir);
  const named = [chosen, home && join(home, '.cache')].find((path) => path && attempt(() => isPrivatePath(path)));
  const parent = named ?? (ownHome && join(ownHome, '.cache'));
  if (!parent) return undefined;
  const folder = join(parent, 'leasehold', 'code');
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  return isPrivate(statSync(folder)) ? folder : undefined;
}

/** A folder that does not exist yet is judged by the one in which it would be created. */
function isPrivatePath(path: string): boolean {
  return isAbsolute(path) && isPrivate(statSync(path, { throwIfNoEntry: false }) ?? statSync(dirname(path)));
}

/** Whether only this user can write to it. Windows reports no owner, and keeps a user's profile private. */
function isPrivate({ uid, mode }: Stats): boolean {
  return process.geteuid === undefined || (uid === process.geteuid() && (mode & 0o022) === 0);
}

/** V8 does not verify the code, and damage could crash the process or change what it does. */
function read({ path, key }: CacheFile): { readonly code: Buffer; readonly uses: string[] } | undefined {
  const fd = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    if (!isPrivate(fstatSync(fd))) return undefined;
    const bytes = readFileSync(fd);
    if (bytes.readUInt32LE(0) !== crc32(bytes.subarray(4), key)) return undefined;
    const codeEnd = headerBytes + bytes.readUInt32LE(4);
    return { code: bytes.subarray(headerBytes, codeEnd), uses: bytes.toString('utf8', codeEnd).split('\n') };
  } finally {
    closeSync(fd);
  }
}

/** Replaces the file atomically, because other processes may be reading or writing it. */
function write({ path, key }: CacheFile, script: Script, uses: readonly string[]): void {
  const temporary = `${path}.${process.pid}`;
  try {
    // Serializing is slow, and would be repeated in every run if the folder cannot be written. Try that first.
    writeFileSync(temporary, '\n', { flag: 'wx', mode: 0o600 });
    const code = script.createCachedData();
    const bytes = Buffer.concat([Buffer.alloc(headerBytes), code, Buffer.from(uses.join('\n'))]);
    bytes.writeUInt32LE(code.length, 4);
    bytes.writeUInt32LE(crc32(bytes.subarray(4), key), 0);
    writeFileSync(temporary, bytes, { mode: 0o600 });
    renameSync(temporary, path);
  } finally {
    rmSync(temporary, { force: true });
  }
  removeOldest(dirname(path));
}

function removeOldest(folder: string): void {
  const files = readdirSync(folder).map((name) => ({ name, writtenMs: statSync(join(folder, name)).mtimeMs }));
  files.sort((a, b) => b.writtenMs - a.writtenMs);
  for (const { name } of files.slice(filesMax)) rmSync(join(folder, name), { force: true });
}
