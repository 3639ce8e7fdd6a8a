/**
 * The part of the probe that finds pause points. A pause point is a place where the application's code, within a hold,
 * starts an asynchronous operation or writes a file. A write without a fence is such a place, and a pause just before
 * it comes after the read and after any check of the lock. A point is identified by its callers too, so that each use
 * of a shared function is a point of its own.
 */
import { hash } from 'node:crypto';
import fs from 'node:fs';
import { findSourceMap, syncBuiltinESMExports } from 'node:module';
import { dirname, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promiseHooks } from 'node:v8';
import { attempt, type ProbedPoint } from './probe-files.ts';
import { TimeBudget } from './time-budget.ts';

export type Point = Pick<ProbedPoint, 'id' | 'place' | 'mayWrite'>;

interface Frame {
  readonly owner: 'application' | 'leasehold' | 'other';
  /** The file and line. */
  readonly place: string;
  readonly position: string;
}

const stackDepth = 24;
const shownCallersMax = 2;
const cachedFramesMax = 10_000;
/** Reading a stack is slow. The limit for a turn of the event loop keeps a burst of promises from using the budget. */
const stacksPerTurnMax = 50;
const budget = new TimeBudget(100);

const frames = new Map<string, Frame>();
let stacksInTurn = 0;
/** The promises that follow a point without an interruption belong to the same operation. */
let isInOperation = false;
/** In a bundle, the steps of a library look like the application's, so only the first of each turn is a point. */
let isBundled = false;

/**
 * Calls `onPoint` before each operation that begins while `findHold` returns a hold. Returns the function that starts
 * to watch promises, which a process without locks need not pay for. Call that from an event of the client.
 */
export function watchPoints<Hold>(
  findHold: () => Hold | undefined,
  onPoint: (hold: Hold, point: Point) => void,
): () => void {
  // The functions that append call these too.
  for (const name of ['writeFileSync', 'writeFile'] as const) {
    const apply = (write: () => unknown, self: unknown, args: unknown[]): unknown => {
      const hold = findHold();
      const point = hold && attempt(() => findPoint(apply, true));
      if (hold && point) onPoint(hold, point);
      return Reflect.apply(write, self, args);
    };
    Reflect.set(fs, name, new Proxy(fs[name], { apply }));
  }
  syncBuiltinESMExports();
  const onInit = (_: Promise<unknown>, parent: Promise<unknown> | undefined): void => {
    const hold = isInOperation ? undefined : findHold();
    const point = hold && attempt(() => findPoint(onInit, parent !== undefined));
    if (!hold || !point) return;
    isInOperation = true;
    (isBundled ? process.nextTick : queueMicrotask)(() => (isInOperation = false));
    onPoint(hold, point);
  };
  return () => {
    isBundled = attempt(isClientBundled) ?? false;
    promiseHooks.onInit(onInit);
  };
}

/**
 * Undefined unless the application's code is running. The call of one of its own async functions creates a promise too,
 * but starts no operation yet; so its code may be at the top of the stack only if `mayBeOnTop`.
 */
function findPoint(hook: (...args: never[]) => unknown, mayBeOnTop: boolean): Point | undefined {
  if (stacksInTurn >= stacksPerTurnMax || budget.isSpent) return undefined;
  if (stacksInTurn++ === 0) process.nextTick(() => (stacksInTurn = 0));
  return budget.spend(() => {
    const sites = readStack(hook);
    const stack = sites.map(frameOf);
    const top = stack.findIndex(({ owner }) => owner === 'application');
    if (top < (mayBeOnTop ? 0 : 1) || sites[top]?.isAsync()) return undefined;
    const end = stack.findIndex(({ owner }, index) => index > top && owner === 'leasehold');
    const own = stack.slice(top, end < 0 ? undefined : end).filter(({ owner }) => owner === 'application');
    const places = [...new Set(own.map(({ place }) => place))].slice(0, 1 + shownCallersMax);
    const id = hash('sha1', own.map(({ position }) => position).join());
    return { id, place: places.join(', called from '), mayWrite: !isReadOrWait(sites[top - 1]) };
  });
}

/** Only the functions of Node.js and of the client are known by their names. */
function isReadOrWait(callee: NodeJS.CallSite | undefined): boolean {
  if (callee === undefined) return false;
  const file = callee.getFileName() ?? '';
  if (file.startsWith('node:timers')) return true;
  const isKnown = file.startsWith('node:') || frameOf(callee).owner === 'leasehold';
  return isKnown && /^(get|count|list|scan|read|stat|access)/.test(callee.getFunctionName() ?? '');
}

/** Whether the code that has called the probe, which is the client, looks like the application's. */
function isClientBundled(): boolean {
  const [probe, ...callers] = readStack().filter((site) => !site.getFileName()?.startsWith('node:'));
  const client = callers.find((site) => site.getFileName() && site.getFileName() !== probe?.getFileName());
  return client !== undefined && frameOf(client).owner === 'application';
}

/** The callers of `callee`, followed by the async functions that await them. */
function readStack(callee?: (...args: never[]) => unknown): readonly NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const target = { stack: [] };
  try {
    Error.prepareStackTrace = (_, sites) => sites;
    Error.stackTraceLimit = stackDepth;
    Error.captureStackTrace(target, callee);
    return target.stack;
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Follows a source map, if Node.js has loaded one. */
function frameOf(site: NodeJS.CallSite): Frame {
  const script = site.getFileName() ?? '';
  const position = `${script}:${site.getPosition()}`;
  const known = frames.get(position);
  if (known !== undefined) return known;
  const [line, column] = [site.getLineNumber() ?? 1, site.getColumnNumber() ?? 1];
  const origin = attempt(() => findSourceMap(script)?.findOrigin(line, column));
  const { fileName, lineNumber } = { fileName: script, lineNumber: line, ...origin };
  const owner = ownerOf(toPath(script));
  const frame = {
    owner: owner === 'application' ? ownerOf(toPath(fileName)) : owner,
    place: `${relative('.', toPath(fileName))}:${lineNumber}`,
    position,
  };
  if (frames.size >= cachedFramesMax) frames.clear();
  frames.set(position, frame);
  return frame;
}

/** The folder of the main script is the application's even within `node_modules`. */
function ownerOf(path: string): Frame['owner'] {
  // This file is bundled into dist/programs.
  const dist = dirname(dirname(readStack()[0]?.getFileName() ?? '')) + sep;
  if (path.startsWith(dist) || /[\\/]node_modules[\\/]leasehold[\\/]dist[\\/]/.test(path)) return 'leasehold';
  const main = attempt(() => dirname(fs.realpathSync(process.argv[1] ?? '')) + sep) ?? '';
  const rest = path.startsWith(main) ? path.slice(main.length) : path;
  return path === '' || path.startsWith('node:') || rest.includes('node_modules') ? 'other' : 'application';
}

function toPath(file: string): string {
  return file.startsWith('file:') ? fileURLToPath(file) : file;
}
