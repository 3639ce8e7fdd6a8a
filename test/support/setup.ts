/** Runs before each test file. */
import { afterAll, expect } from 'vitest';
import { removeTempDirs } from './temp.ts';

afterAll(removeTempDirs);

/** A fast path for equal byte arrays, which vitest would compare property by property. Other values fall through to vitest. */
function equalBytes(a, b) {
  const isSameType = a instanceof Uint8Array && b instanceof Uint8Array && a.constructor === b.constructor;
  return (isSameType && Buffer.compare(a, b) === 0) || undefined;
}

// A process that runs several files keeps its testers.
if (!globalThis.hasByteEquality) expect.addEqualityTesters([equalBytes]);
globalThis.hasByteEquality = true;
