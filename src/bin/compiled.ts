/**
 * Caches V8's compiled code next to each program, to reduce CPU time at startup. A cache is valid for one V8 version and one set of flags
 * (such as a heap size in `NODE_OPTIONS`), so each combination has its own file. The build creates one file. If no file matches, one is
 * created before the program runs; in a read-only directory, the program is compiled lazily instead.
 */
import { accessSync, chmodSync, constants, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { wrap } from 'node:module';
import { basename, dirname } from 'node:path';
import { cachedDataVersionTag, setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';

/** The header holds checksums of the source and the code, because V8 compares only lengths. Eight bytes keep the code aligned. */
const headerBytes = 8;

export function compileWithCache(file: string): Script {
  const source = readFileSync(file);
  const path = cachePath(file);
  // The build emits a CommonJS module in ASCII, which V8 stores in one byte per character.
  const compile = (code?: { readonly cachedData: Buffer }): Script =>
    new Script(wrap(source.toString('latin1')), { filename: scriptName(file), ...code });
  const cachedData = readCache(path, source);
  if (cachedData !== undefined) {
    const script = compile({ cachedData });
    // The next start recreates the cache. It cannot be recreated now: V8 would reuse the lazily compiled script that it holds in memory.
    if (script.cachedDataRejected === true) removeIfPossible(path);
    return script;
  }
  // Eager compilation is only worthwhile if the result can be saved.
  if (!isWritable(dirname(file))) return compile();
  const script = compileEagerly(compile);
  saveCache(path, source, script);
  return script;
}

/** Compiles the whole program, not only the part that runs first. */
function compileEagerly(compile: () => Script): Script {
  setFlagsFromString('--no-lazy');
  try {
    return compile();
  } finally {
    setFlagsFromString('--lazy');
  }
}

/** The script name is embedded in the cache, so it must not depend on the directory. */
export function scriptName(file: string): string {
  return basename(file);
}

/** V8's version tag alone is not enough: two builds of Node can share it and still crash on each other's code. */
function cachePath(file: string): string {
  const runtime = JSON.stringify([cachedDataVersionTag(), process.arch, process.versions]);
  return `${file}.${crc32(runtime).toString(16)}.code`;
}

function readCache(path: string, source: Buffer): Buffer | undefined {
  try {
    const bytes = readFileSync(path);
    const code = bytes.subarray(headerBytes);
    return bytes.subarray(0, headerBytes).equals(encodeHeader(source, code)) ? code : undefined;
  } catch {
    return undefined;
  }
}

function encodeHeader(source: Buffer, code: Buffer): Buffer {
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32LE(crc32(source));
  header.writeUInt32LE(crc32(code), headerBytes / 2);
  return header;
}

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** Writes atomically, because other processes may be starting. Never throws: the cache is optional. */
function saveCache(path: string, source: Buffer, script: Script): void {
  const tempPath = `${path}.${process.pid}`;
  try {
    const code = script.createCachedData();
    writeFileSync(tempPath, Buffer.concat([encodeHeader(source, code), code]), { flag: 'wx' });
    // Another user may start the program next.
    chmodSync(tempPath, 0o644);
    renameSync(tempPath, path);
  } catch {
    removeIfPossible(tempPath);
  }
}

function removeIfPossible(path: string): void {
  try {
    rmSync(path);
  } catch {
    // The file is already gone, or belongs to another user.
  }
}
