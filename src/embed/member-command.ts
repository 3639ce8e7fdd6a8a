/** Prepares the command line, the environment and the temporary directories of an embedded member. */
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { LeaseError } from '../client/errors.ts';
import { clusterFileVariable } from '../credentials/cluster-file.ts';
import { embeddedVariable } from '../platform/embedding.ts';
import { tempDir } from '../platform/files.ts';
import { packageUrl } from '../platform/package-files.ts';
import type { ServerOptions } from './options.ts';
import type { MemberPlan } from './plan.ts';

/** These configure the application, or connect it to systemd or to Node's watch mode. */
const applicationVariables =
  /^(LEASEHOLD_.*|ETCD_.*|NODE_(OPTIONS|V8_COVERAGE|UNIQUE_ID)|UV_THREADPOOL_SIZE|NOTIFY_SOCKET|WATCH_REPORT_DEPENDENCIES)$/;

/** It is the same for every start of a member. */
export interface MemberCommand {
  /** The arguments of Node. */
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly dataDir: string;
  /** These exist, and the caller must delete them. */
  readonly tempDirs: readonly string[];
}

export function prepareCommand(plan: MemberPlan, options: ServerOptions): MemberCommand {
  const { name, flags, socketPath, clusterFile } = plan;
  const program = findProgram();
  const dataDir = plan.dataDir ?? mkdtempSync(join(tempDir(), 'leasehold-'));
  const tempDirs = plan.dataDir === undefined ? [dataDir] : [];
  if (socketPath !== undefined) {
    mkdirSync(dirname(socketPath), { mode: 0o700 });
    tempDirs.push(dirname(socketPath));
  }
  const preload = process.versions['pnp'] === undefined ? undefined : writeYarnPreload(program);
  if (preload !== undefined) tempDirs.push(dirname(preload));
  const logFlags = options.log === undefined ? ['--log-level=warn', '--log-format=console'] : [];
  const args = [
    ...(preload === undefined ? [] : ['--require', preload]),
    program,
    `--name=${name}`,
    `--data-dir=${dataDir}`,
    ...flags,
    ...logFlags,
    ...(options.flags ?? []),
  ];
  const inherited = Object.entries(process.env).filter(([variable]) => !applicationVariables.test(variable));
  const env = {
    ...Object.fromEntries(inherited),
    ...options.env,
    ...(clusterFile === undefined ? {} : { [clusterFileVariable]: clusterFile }),
    [embeddedVariable]: JSON.stringify(tempDirs),
  };
  return { args, env, dataDir, tempDirs };
}

function findProgram(): string {
  const program = fileURLToPath(packageUrl('dist/bin/leasehold.js'));
  if (existsSync(program)) return program;
  throw new LeaseError(
    'unimplemented',
    `${program} is missing; leasehold/server cannot be bundled, so make leasehold external`,
  );
}

/**
 * Yarn's Plug'n'Play keeps packages in archives, which Node reads only with its loader. That loader also replaces file
 * handles by its own, which cannot sync. Returns a temporary script that installs it without them.
 */
function writeYarnPreload(program: string): string {
  const loader = JSON.stringify(createRequire(program).resolve('pnpapi'));
  const path = join(mkdtempSync(join(tempDir(), 'leasehold-')), 'preload.cjs');
  const lines = [
    "const fs = require('node:fs/promises'), { open } = fs;",
    `require(${loader}).setup();`,
    'fs.open = open;',
  ];
  writeFileSync(path, lines.join('\n'));
  return path;
}
