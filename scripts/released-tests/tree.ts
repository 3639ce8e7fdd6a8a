/**
 * Unpacks a release, and replaces what it offered with this tree's: the library's entry points, leasectl, the programs
 * and the chart. Its tests keep their own helpers and fake servers.
 */
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript';
import { release as currentRelease } from '../../src/base/data-format.ts';
import type { OldRelease } from '../../test/support/old-releases.ts';
import { cacheDir } from '../etcd/program.ts';
import { root } from '../steps.ts';

const entryPoints = [
  'src/client/client.ts',
  'src/client/msgpack.ts',
  'src/testing/test-cluster.ts',
  'src/embed/embed.ts',
  'src/cli/leasectl.ts',
];
/** Where this tree has the files whose paths differ in the releases. */
const movedFiles: Readonly<Record<string, string>> = { 'src/cli/leasectl.ts': 'src/tools/cli/leasectl.ts' };
/** The client checks the classes of the first two, tests observe the third, and the last says where etcd is built. */
const sharedModules = [
  'src/client/errors.ts',
  'src/client/transport/grpc-channel.ts',
  'src/client/watch/stream.ts',
  'scripts/etcd/program.ts',
];
/** These expect the programs to report the release's own number. */
const filesWithRelease = ['src/base/data-format.ts', 'test/cli/leasectl.test.ts', 'test/cli/commands/top.test.ts'];
const linkedFolders = ['dist', 'node_modules', '.cache', 'cluster/helm', 'cluster/kubernetes'];
const testFolders = /^test\/(client|cli|testing|embed|examples)\//;
const chartTests = ['test/cluster/deployment/chart.test.ts', 'test/cluster/deployment/kubernetes.test.ts'];

/** Returns the folder of the tree, which is created anew. */
export function prepareTree({ commit, release }: OldRelease): string {
  const home = join(cacheDir, 'released-tests', commit.slice(0, 12));
  rmSync(home, { recursive: true, force: true });
  mkdirSync(home, { recursive: true });
  const archive = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 2 ** 28 });
  execFileSync('tar', ['-xf', '-'], { cwd: home, input: archive });
  for (const path of [...entryPoints, ...sharedModules].filter((each) => existsSync(join(home, each)))) {
    writeFileSync(join(home, path), `export * from ${JSON.stringify(join(root, movedFiles[path] ?? path))};\n`);
  }
  const escapeDots = (text: string): string => text.replaceAll('.', '\\.');
  for (const path of filesWithRelease) {
    const text = readFileSync(join(home, path), 'utf8')
      .replace(`release = '${release}'`, `release = '${currentRelease}'`)
      .replace(`version: ${release}`, `version: ${currentRelease}`)
      .replace(escapeDots(release), escapeDots(currentRelease));
    writeFileSync(join(home, path), text);
  }
  for (const folder of linkedFolders) {
    rmSync(join(home, folder), { recursive: true, force: true });
    symlinkSync(join(root, folder), join(home, folder));
  }
  copyFileSync(join(root, 'package.json'), join(home, 'package.json'));
  return home;
}

/** The test files that use something which `prepareTree` has replaced. */
export function selectFiles(home: string): readonly string[] {
  const files = readdirSync(join(home, 'test'), { recursive: true, encoding: 'utf8' }).map((each) => `test/${each}`);
  const usesEntryPoint = (path: string, seen: Set<string>): boolean => {
    if (path.startsWith('src/') || seen.has(path)) return entryPoints.includes(path);
    seen.add(path);
    return relativeImports(home, path).some((each) => usesEntryPoint(each, seen));
  };
  return files.filter(
    (path) =>
      chartTests.includes(path) ||
      (testFolders.test(path) && path.endsWith('.test.ts') && usesEntryPoint(path, new Set())),
  );
}

function relativeImports(home: string, path: string): readonly string[] {
  const { importedFiles } = ts.preProcessFile(readFileSync(join(home, path), 'utf8'));
  return importedFiles.flatMap(({ fileName }) => (fileName.startsWith('.') ? [join(dirname(path), fileName)] : []));
}
