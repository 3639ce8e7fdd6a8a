/** Lets tests begin while their etcd is still built. A folder is there until the build has ended, and a variable names it to the tests. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

export const markVariable = 'ETCD_BUILD_MARK';
const lookMs = 200;
const buildMsMax = 30 * 60_000;

/** The mark stays until `end`. */
export function markBuild(): { readonly mark: string; readonly end: () => void } {
  const mark = mkdtempSync(join(tmpdir(), 'leasehold-etcd-build-'));
  return { mark, end: () => rmSync(mark, { recursive: true, force: true }) };
}

/** Resolves once the mark is gone. */
export async function buildEnded(mark: string | undefined, msMax = buildMsMax): Promise<void> {
  for (let waitedMs = 0; mark !== undefined && existsSync(mark); waitedMs += lookMs) {
    if (waitedMs >= msMax)
      throw new Error(`the build of etcd has not ended after ${msMax / 1_000} s; is the Go module proxy reachable?`);
    await pause(lookMs);
  }
}
