/**
 * Has Linux give new memory all its pages in one call, instead of one at each first touch. Node lacks that call, so an optional package
 * makes it. It only helps: where it is missing or fails, a load takes longer. Decision 0047.
 */
import { createRequire } from 'node:module';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Populate } from '../state/blocks.ts';

/** The part of koffi that we use. */
interface Koffi {
  load(path: null): { func(prototype: string): (memory: Uint8Array, length: number, advice: number) => number };
}

const MADV_POPULATE_WRITE = 23;

let loading: Promise<Populate | undefined> | undefined;

/** Undefined where it cannot be had. Do not end a thread that waits for this: the package would abort the process. */
export function loadPopulate(): Promise<Populate | undefined> {
  loading ??= load().catch(() => undefined);
  return loading;
}

/** Its steps take some milliseconds, and get a turn each. */
async function load(): Promise<Populate | undefined> {
  if (process.platform !== 'linux') return undefined;
  const require = createRequire(import.meta.url);
  await nextTurn();
  const path = require.resolve('koffi');
  await nextTurn();
  const madvise = (require(path) as Koffi).load(null).func('int madvise(void *, size_t, int)');
  await nextTurn();
  return (memory) => void madvise(memory, memory.length, MADV_POPULATE_WRITE);
}
