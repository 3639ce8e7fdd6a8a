/** Lists the test files of a suite, and divides them into areas, which `npm run verify` runs as separate parts. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { root } from './steps.ts';
import { type Suite, suitesOfFile } from './test-tags.ts';

/** The folders in test/ of each area. Every other test file is in the area `other`. */
const areaFolders: Readonly<Record<string, readonly string[]>> = {
  storage: ['storage'],
  transport: ['transport'],
  server: ['server', 'conformance'],
  client: ['client'],
  embed: ['embed', 'examples'],
  tools: ['tools'],
  'etcd-clients': ['real-clients', 'compat'],
  api: ['cluster/api', 'cluster/fuzz'],
  lifecycle: ['cluster/lifecycle'],
  faults: ['cluster/faults'],
  membership: ['cluster/membership', 'cluster/cluster-file'],
  recovery: ['cluster/recovery'],
  security: ['cluster/security'],
  upgrade: ['cluster/upgrade'],
  deployment: ['cluster/deployment'],
  'cluster-tools': ['cluster/tools'],
};

export const areas: readonly string[] = [...Object.keys(areaFolders), 'other'];

/** From the root. */
export function foldersOfArea(area: string): readonly string[] {
  return (areaFolders[area] ?? []).map((folder) => `test/${folder}`);
}

function areaOf(path: string): string {
  return areas.find((area) => foldersOfArea(area).some((folder) => path.startsWith(`${folder}/`))) ?? 'other';
}

export interface TestFile {
  /** From the root. */
  readonly path: string;
  readonly text: string;
}

/** The files that have tests of the suite, in one area or in all. */
export function filesOfSuite(suite: Suite, area?: string): readonly TestFile[] {
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .map((name) => `test/${name.replaceAll(sep, '/')}`)
    .filter((path) => path.endsWith('.test.ts') && (area === undefined || areaOf(path) === area))
    .map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }))
    .filter(({ path, text }) => suitesOfFile(path, text).includes(suite));
}
