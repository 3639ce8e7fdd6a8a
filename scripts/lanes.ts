/** Sorts the test files by how they run. A new process takes a second of CPU to load and compile what a test imports. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { root } from './steps.ts';
import { hasTestsOf, type Suite } from './test-tags.ts';

/**
 * `computing`: no real clock or socket is in play, so a delay changes no result. `shared`: with real clocks, in processes that run one file
 * after the other. `apart`: in a process of its own.
 */
export type Lane = 'computing' | 'shared' | 'apart';

const computing = /^test\/(base|lock|model|node|primary|raft|sim|state|store|testing|watch)\/|^test\/mutants\/names\./;
const shared =
  /^test\/(budget|cli|client|compat|conformance|disk|etcd-file|gateway|grpc|h2|ops|peer|restore|server|services|tls|wire)\//;
/** What changes modules, Node or the process, or measures the process. */
const touchingProcess = [
  /vi\.(mock|doMock|spyOn|stub|useFakeTimers)/,
  /process\.(env\[|chdir|umask|on\(|once\(|memoryUsage|getActiveResources)/,
  /(suspended|crashing-calls|collect-garbage)\.ts/,
];

export function laneOf(path: string, text: string): Lane {
  if (computing.test(path)) return 'computing';
  return shared.test(path) && !touchingProcess.some((sign) => sign.test(text)) ? 'shared' : 'apart';
}

/** The suite's files in one lane, as paths from the root. */
export function filesOf(suite: Suite, lane: Lane): string[] {
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => `test/${name.replaceAll(sep, '/')}`)
    .filter((path) => {
      const text = readFileSync(join(root, path), 'utf8');
      return laneOf(path, text) === lane && hasTestsOf(suite, text);
    });
}
