/**
 * The tags that assign a test to a suite or name what it needs. Tag one test or `describe` block with
 * `{ tags: ['slow'] }`, or a whole file with a `@module-tag slow` line in its header comment.
 */
import { existsSync } from 'node:fs';
import { builtEtcdPath, cacheDir } from './etcd/program.ts';

/** `npm test` runs the quick suite; `npm test -- --full` adds the slow one, and `npm run verify` the extended one. */
export type Suite = 'quick' | 'slow' | 'extended';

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
  { name: 'extended', description: 'takes too long for CI; only for whole files' },
  requirement('etcd', existsSync(builtEtcdPath(cacheDir)), 'needs etcd 3.7, which `npm test -- --full` builds with Go'),
  requirement('linux', process.platform === 'linux', 'needs Linux (/proc, /dev/full, systemd or all of 127.0.0.0/8)'),
  requirement('posix', process.platform !== 'win32', 'needs POSIX signals, file semantics, Unix sockets or sh'),
];

const slowTags = ['slow', 'etcd'];

export function suiteOf(tags: readonly string[]): Suite {
  return tags.some((tag) => slowTags.includes(tag)) ? 'slow' : 'quick';
}

/** The value of vitest's `--tagsFilter` that selects a suite. */
export function tagsFilterOf(suite: 'quick' | 'slow'): string {
  return `${suite === 'quick' ? '!' : ''}(${slowTags.join(' || ')})`;
}

/** Whether a test file with this text can have tests of `suite`. Other files need not be loaded. */
export function hasTestsOf(suite: Suite, text: string): boolean {
  const isExtended = /@module-tag extended\b/.test(text);
  if (isExtended || suite === 'extended') return isExtended && suite === 'extended';
  const slowTag = `(${slowTags.join('|')})`;
  if (new RegExp(`@module-tag ${slowTag}\\b`).test(text)) return suite === 'slow';
  return suite === 'quick' || new RegExp(`tags: [^}]*'${slowTag}'`).test(text);
}
