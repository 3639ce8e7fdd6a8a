/**
 * Caches V8's compiled code beside each program, so that a start takes less CPU. The code fits one version of V8 with one set of flags
 * (such as a heap size in `NODE_OPTIONS`), so each combination has its own file. The build creates the first one. A start without a
 * matching file makes it before the program runs, if it may write; else it compiles as needed.
 */
import { accessSync, chmodSync, constants, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { wrap } from 'node:module';
import { basename, dirname } from 'node:path';
import { cachedDataVersionTag, setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';

/** Checksums of program and code, as V8 compares only lengths. Eight bytes, as V8 copies unaligned code. */
const headBytes = 8;

/** The program in `file`, ready to run. */
export function compiled(file: string): Script {
  const source = readFileSync(file);
  const path = codeFile(file);
  const compile = (code?: { readonly cachedData: Buffer }): Script =>
    new Script(text(source), { filename: nameOf(file), ...code });
  const cachedData = read(path, source);
  if (cachedData !== undefined) {
    const script = compile({ cachedData });
    // The next start replaces it: this process would get the same script again, not all of it compiled.
    if (script.cachedDataRejected === true) remove(path);
    return script;
  }
  // To compile all of it pays only for later starts.
  if (!mayWrite(dirname(file))) return compile();
  const script = eagerly(compile);
  save(path, source, script);
  return script;
}

/** Compiles the whole program, not only the part that runs first. */
function eagerly(compile: () => Script): Script {
  setFlagsFromString('--no-lazy');
  try {
    return compile();
  } finally {
    setFlagsFromString('--lazy');
  }
}

/** The program's name for V8. The code contains it, so it must not depend on the folder. */
export function nameOf(file: string): string {
  return basename(file);
}

/** Wrapped as a Node module. The build writes ASCII, which V8 stores in one byte a character. */
function text(source: Buffer): string {
  return wrap(source.toString('latin1'));
}

/** V8's tag alone is not enough: two builds of Node can share it and still crash on each other's code. */
function codeFile(file: string): string {
  const runtime = JSON.stringify([cachedDataVersionTag(), process.arch, process.versions]);
  return `${file}.${crc32(runtime).toString(16)}.code`;
}

function read(path: string, source: Buffer): Buffer | undefined {
  try {
    const bytes = readFileSync(path);
    const code = bytes.subarray(headBytes);
    return bytes.subarray(0, headBytes).equals(headOf(source, code)) ? code : undefined;
  } catch {
    return undefined;
  }
}

function headOf(source: Buffer, code: Buffer): Buffer {
  const head = Buffer.alloc(headBytes);
  head.writeUInt32LE(crc32(source));
  head.writeUInt32LE(crc32(code), headBytes / 2);
  return head;
}

function mayWrite(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** Atomic, as other processes may start meanwhile. Never throws: the program runs without the file. */
function save(path: string, source: Buffer, script: Script): void {
  const fresh = `${path}.${process.pid}`;
  try {
    const code = script.createCachedData();
    writeFileSync(fresh, Buffer.concat([headOf(source, code), code]), { flag: 'wx' });
    // Another user may start the program next.
    chmodSync(fresh, 0o644);
    renameSync(fresh, path);
  } catch {
    remove(fresh);
  }
}

function remove(path: string): void {
  try {
    rmSync(path);
  } catch {
    // It is gone, or belongs to another user.
  }
}
