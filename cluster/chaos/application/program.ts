/** `leasehold-cluster --chaos`: starts a temporary cluster, tests an application on it, and writes the report. */
import { accessSync, constants, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { escapeControls } from '../../../src/client/listing/escape.ts';
import type { StartContext } from '../../launcher/context.ts';
import { startTemporaryCluster } from '../../launcher/temporary-cluster.ts';
import { type Options, parseOptions } from './options.ts';
import { ProbeFiles } from './probe-files.ts';
import { renderHtml, renderText } from './report.ts';
import type { Result } from './result.ts';
import { ApplicationRun } from './run.ts';

const readyMsMax = 60_000;

/** Returns the exit code. */
export async function testApplication(argv: readonly string[], context: StartContext): Promise<number> {
  const options = parseOptions(argv);
  const log = options.isJson ? context.logError : context.log;
  const [pagePath, jsonPath] = ['html', 'json'].map((type) => join(options.reportDirectory, `report.${type}`)) as [
    string,
    string,
  ];
  try {
    mkdirSync(options.reportDirectory, { recursive: true });
    accessSync(options.reportDirectory, constants.W_OK);
    // An earlier report must not pass for this run's.
    for (const path of [pagePath, jsonPath]) rmSync(path, { force: true });
  } catch (error) {
    context.logError(
      `leasehold-cluster --chaos: cannot write the report: ${(error as Error).message}; choose a folder with --report`,
    );
    return 2;
  }
  context.stopNow.addEventListener('abort', () => process.exit(130));
  const result = await runOnNewCluster(options, context, log);
  if (result === undefined) return 2;
  const json = escapeControls(JSON.stringify(result, (_, value) => value ?? null));
  writeFileSync(pagePath, renderHtml(result));
  writeFileSync(jsonPath, `${json}\n`);
  for (const line of [...renderText(result), `  report: ${pagePath}`]) log(line);
  if (options.isJson) context.log(json);
  if (result.failure !== undefined) return result.failure.type === 'notStarted' ? 2 : 1;
  return result.interrupted ? 130 : 0;
}

/** Resolves to undefined if the cluster does not start. */
async function runOnNewCluster(
  options: Options,
  context: StartContext,
  log: (line: string) => void,
): Promise<Result | undefined> {
  const { instances, seed, durationMs } = options;
  const duration = Number.isFinite(durationMs) ? `for ${durationMs / 60_000} min` : 'until Ctrl-C';
  log(
    `starting three members and ${instances} ${instances === 1 ? 'copy' : 'copies'}; faults ${duration}, seed 0x${seed.toString(16)}`,
  );
  await using temporary = await startTemporaryCluster({ program: context.memberProgram });
  const { cluster, env } = temporary;
  context.onStarted(cluster);
  const shared = join(cluster.directory, 'shared');
  mkdirSync(shared);
  const probe = new ProbeFiles(join(cluster.directory, 'probe'));
  probe.create();
  try {
    await cluster.ready(readyMsMax);
  } catch (error) {
    context.logError(`leasehold-cluster --chaos: the cluster did not start: ${(error as Error).message}`);
    return undefined;
  }
  log(`the console is at http://${cluster.endpoints[0]}/console`);
  const applicationEnv = { ...env, LEASEHOLD_CHAOS_DIR: shared };
  const run = new ApplicationRun(options, { cluster, env: applicationEnv, probe, interrupted: context.stop, log });
  return await run.run();
}
