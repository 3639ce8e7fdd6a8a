/**
 * Groups test files into lanes by the isolation that they need. A new process spends a second of CPU time loading a
 * test's imports.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { root } from './steps.ts';
import { hasTestsOf, type Suite } from './test-tags.ts';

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
export function filesInLane(suite: Suite, lane: Lane): string[] {
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => `test/${name.replaceAll(sep, '/')}`)
    .filter((path) => {
      const text = readFileSync(join(root, path), 'utf8');
      return laneOf(path, text) === lane && hasTestsOf(suite, text);
    });
}
