/**
 * Assigns each test to a suite, by its tags and its path. Tag one test or `describe` block with `{ tags: ['slow'] }`,
 * or a whole file with a `@module-tag slow` line in its header comment.
 */
import { existsSync } from 'node:fs';
import { builtEtcdPath, cacheDir } from './etcd/program.ts';

/**
 * - `quick`: the tests without a tag for another suite. `npm test` runs them.
 * - `replayable`: the slow tests in `replayablePrefixes`. CI runs them.
 * - `real-time`: all other slow tests. `npm run verify` runs them.
 * - `extended`: the files that take many minutes. `npm run verify` runs them.
 */
export const suites = ['quick', 'replayable', 'real-time', 'extended'] as const;
export type Suite = (typeof suites)[number];

/**
 * Prefixes of the paths in test/ whose slow tests give the same result at any speed: they use virtual time, or only
 * compute and use the disk. They need no tool but Node, npm, a C++ compiler and Helm.
 */
export const replayablePrefixes: readonly string[] = [
  'base/collections/',
  'budget/budget.',
  'budget/steps.',
  'client/bundle.',
  'client/faults/rounds.',
  'client/guide.',
  'client/lease/renewer.',
  'client/lease/safety.',
  'client/lock/work.',
  'client/package.',
  'client/registry/registration-faults.',
  'client/registry/registry-faults.',
  'client/watch/watch-unit.',
  'cluster/deployment/chart.',
  'conformance/faults.',
  'conformance/lessor.',
  'core/',
  'docs/reference.',
  'docs/tour.',
  'fuzz/',
  'model/',
  'mutants/',
  'scripts/etcd-program.',
  'scripts/verify/',
  'scripts/vitest-run.',
  'server/api/gateway/json/',
  'server/api/wire/encode/',
  'server/api/wire/keep-alive-codec.',
  'server/bootstrap/memory-estimate.',
  'server/large-write-throttle.',
  'sim/',
  'storage/backend/leveldb/',
  'storage/backend/load.',
  'storage/backend/quarantine.',
  'storage/backend/version-files/file-bytes.',
  'storage/boot-faults.',
  'storage/boot.',
  'storage/datadir/small-files.',
  'storage/force-new-cluster.',
  'storage/format/bbolt/bbolt.',
  'storage/format/memory-wal.',
  'storage/format/wal-',
  'storage/formats.',
  'storage/wal/faults.',
  'testing/',
  'tools/cli/commands/cert-safety.',
  'transport/http2/',
  'transport/peer/wire/message-codec.',
];

interface TestTag {
  readonly name: string;
  /** Printed as the reason if the test is skipped. */
  readonly description: string;
  readonly skip?: true;
}

function requirement(name: string, isMet: boolean, description: string): TestTag {
  return isMet ? { name, description } : { name, description, skip: true };
}

export const testTags: readonly TestTag[] = [
  { name: 'slow', description: 'takes long, or needs more than Node' },
  { name: 'extended', description: 'takes many minutes; only for whole files' },
  requirement('etcd', existsSync(builtEtcdPath(cacheDir)), 'needs etcd 3.7, which `npm test -- --full` builds with Go'),
  requirement('linux', process.platform === 'linux', 'needs Linux (/proc, /dev/full, systemd or all of 127.0.0.0/8)'),
  requirement('posix', process.platform !== 'win32', 'needs POSIX signals, file semantics, Unix sockets or sh'),
];

const slowTags = ['slow', 'etcd'];

/** The suite of a test with these tags. `path` is that of its file, from the root. */
export function suiteOf(path: string, tags: readonly string[]): Suite {
  if (tags.includes('extended')) return 'extended';
  if (!tags.some((tag) => slowTags.includes(tag))) return 'quick';
  return replayablePrefixes.some((prefix) => path.startsWith(`test/${prefix}`)) ? 'replayable' : 'real-time';
}

/** The value of vitest's `--tagsFilter` that selects the suite's tests in its files. */
export function tagsFilterOf(suite: Suite): string {
  if (suite === 'extended') return 'extended';
  return `${suite === 'quick' ? '!' : ''}(${slowTags.join(' || ')})`;
}

/** The suites that can have tests in a file with this text. Other suites need not load it. */
export function suitesOfFile(path: string, text: string): readonly Suite[] {
  if (/@module-tag extended\b/.test(text)) return ['extended'];
  const slowSuite = suiteOf(path, slowTags);
  const slowTag = `(${slowTags.join('|')})`;
  if (new RegExp(`@module-tag ${slowTag}\\b`).test(text)) return [slowSuite];
  return new RegExp(`tags: [^}]*'${slowTag}'`).test(text) ? ['quick', slowSuite] : ['quick'];
}
