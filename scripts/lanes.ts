/**
 * Groups test files into lanes by the isolation that they need. A new process spends a second of CPU time loading a
 * test's imports.
 */
import { filesOfSuite } from './test-areas.ts';
import type { Suite } from './test-tags.ts';

/**
 * - `deterministic`: no real clocks or sockets, so delays cannot change the result.
 * - `shared`: real clocks; the files run one after another in shared processes.
 * - `isolated`: each file has its own process.
 */
export type Lane = 'deterministic' | 'shared' | 'isolated';

/** Prefixes of paths in test/. A file that matches none is isolated. */
export const lanePrefixes = {
  deterministic: [
    'base/',
    'core/lessor/',
    'core/node/',
    'core/raft/',
    'core/state/',
    'model/',
    'mutants/names.',
    'sim/',
    'testing/',
  ],
  shared: ['budget/', 'client/', 'compat/', 'conformance/', 'server/', 'storage/', 'tools/cli/', 'transport/'],
} as const;
/** Signs that a test mocks modules, or modifies or measures its process. */
const isolationPatterns = [
  /vi\.(mock|doMock|spyOn|stub|useFakeTimers)/,
  /process\.(env\[|chdir|umask|on\(|once\(|memoryUsage|getActiveResources)/,
  /(suspend|crashing-calls|collect-garbage)\.ts/,
];

export function laneOf(path: string, text: string): Lane {
  const matches = (prefix: string): boolean => path.startsWith(`test/${prefix}`);
  if (lanePrefixes.deterministic.some(matches)) return 'deterministic';
  const canShare = lanePrefixes.shared.some(matches) && !isolationPatterns.some((pattern) => pattern.test(text));
  return canShare ? 'shared' : 'isolated';
}

/** The suite's files in one lane, as paths from the root. */
export function filesInLane(suite: Suite, lane: Lane, area?: string): string[] {
  return filesOfSuite(suite, area).flatMap(({ path, text }) => (laneOf(path, text) === lane ? [path] : []));
}
