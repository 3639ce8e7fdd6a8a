/** Client libraries for languages other than Go, each with a test program in that language and similar checks. */
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { root } from '../../steps.ts';
import { cachedBuild, runCommand } from '../build-cache.ts';
import type { Client } from '../client.ts';
import { type Program, runProgram } from '../program.ts';

const programs = fileURLToPath(new URL('../programs/', import.meta.url));
const what = 'keys, txns, leases, watches, locks; leader failure';

/** `prepare` returns the program to run. */
function library(name: string, version: string, prepare: () => Promise<Program>): Client {
  return {
    name,
    version,
    what,
    prepare: async () => {
      const program = await prepare();
      return (cluster, log) => runProgram(program, cluster, log);
    },
  };
}

/** Copies the test program in `folder` to the build cache and builds it there. */
function buildCopy(name: string, folder: string, build: (buildDir: string) => Promise<unknown>): Promise<string> {
  const source = join(programs, folder);
  const files = readdirSync(source, { recursive: true, withFileTypes: true }).filter((file) => file.isFile());
  const texts = files.map((file) => readFileSync(join(file.parentPath, file.name), 'utf8'));
  return cachedBuild(name, texts, async (buildDir) => {
    cpSync(source, buildDir, { recursive: true });
    await build(buildDir);
  });
}

/** Uses the version that is installed in node_modules. */
const npmEtcd3 = JSON.parse(readFileSync(join(root, 'node_modules/etcd3/package.json'), 'utf8')) as {
  readonly version: string;
};

/** `extraPackages` are in pip's requirement syntax. */
function python(
  name: string,
  version: string,
  extraPackages: readonly string[] = [],
  env: NodeJS.ProcessEnv = {},
): Client {
  return library(`python-${name}`, version, async () => {
    const requirements = [`${name}==${version}`, ...extraPackages];
    const folder = await cachedBuild(`python-${name}`, requirements, async (buildDir) => {
      const flags = ['--quiet', '--disable-pip-version-check', '--target', buildDir];
      await runCommand('python3', ['-m', 'pip', 'install', ...flags, ...requirements]);
    });
    const pythonEnv = { ...process.env, ...env, PYTHONPATH: folder, PYTHONDONTWRITEBYTECODE: '1' };
    return { command: ['python3', join(programs, `python/with_${name}.py`)], env: pythonEnv };
  });
}

/** As in `pom.xml`. */
export const jetcdVersion = '0.8.7';

export async function jetcdProgram(mainClass: string): Promise<Program> {
  const goals = ['compile', 'dependency:copy-dependencies', '-DoutputDirectory=target/lib'];
  const folder = await buildCopy('jetcd', 'jetcd', (cwd) =>
    runCommand('mvn', ['--quiet', '--batch-mode', ...goals], { cwd }),
  );
  return { command: ['java', '-cp', `${folder}/target/classes:${folder}/target/lib/*`, mainClass] };
}

export const libraries: readonly Client[] = [
  library('npm-etcd3', npmEtcd3.version, async () => ({
    command: [process.execPath, join(programs, 'npm-etcd3.mjs')],
  })),
  library('jetcd', jetcdVersion, () => jetcdProgram('Compat')),
  // As in `Cargo.toml`.
  library('rust-etcd-client', '0.21.1', async () => {
    const folder = await buildCopy('rust-etcd-client', 'rust', (cwd) =>
      runCommand('cargo', ['build', '--quiet'], { cwd }),
    );
    return { command: [join(folder, 'target/debug/compat')] };
  }),
  python('etcd3gw', '2.8.0'),
  python('aetcd', '1.0.0'),
  // This client needs older versions of these packages.
  python('etcd3', '0.12.0', ['protobuf<4', 'tenacity<7'], { PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION: 'python' }),
];
