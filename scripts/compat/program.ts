/**
 * Runs a test program against a cluster. The program prints tab-separated lines: `passed CHECK RESULT`,
 * `failed CHECK REASON`, or `ask ACTION`. The runner performs the action and acknowledges it with a line on the
 * program's stdin.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { killOnExit } from './child-processes.ts';
import { type Check, completionCheck, type Log } from './client.ts';
import type { Cluster } from './cluster.ts';

export interface Program {
  readonly command: readonly [string, ...string[]];
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  readonly timeoutMs?: number;
}

/** Passes the endpoints, separated by commas, as the last argument. */
export async function runProgram(program: Program, cluster: Cluster, log: Log): Promise<readonly Check[]> {
  const { command, cwd, env = process.env, timeoutMs = 300_000 } = program;
  const [file, ...args] = command;
  const child = killOnExit(
    spawn(file, [...args, cluster.endpoints.join(',')], { cwd, env: { ...env, ...cluster.credentials?.variables } }),
  );
  const killTimer = setTimeout(() => child.kill('SIGKILL'), timeoutMs);
  const exited = new Promise<string>((resolve) => {
    child.once('error', (error) => resolve(error.message));
    child.once('close', (code, signal) => resolve(code === 0 ? '' : `it ended with ${signal ?? code}`));
  });
  child.stderr.on('data', (chunk: Buffer) => log(chunk.toString()));
  child.stdin.on('error', () => {});
  const checks: Check[] = [];
  try {
    for await (const line of createInterface({ input: child.stdout })) {
      log(`${line}\n`);
      const [kind, name = '', rest = ''] = line.split('\t');
      if (kind === 'passed') checks.push({ name, observed: rest });
      else if (kind === 'failed') checks.push({ name, failed: rest });
      else if (kind === 'ask') {
        await performAction(name, cluster);
        child.stdin.write('done\n');
      }
    }
    const exitError = await exited;
    if (exitError !== '') checks.push({ name: completionCheck, failed: exitError });
    return checks;
  } finally {
    clearTimeout(killTimer);
    child.kill('SIGKILL');
  }
}

async function performAction(action: string, cluster: Cluster): Promise<void> {
  if (action === 'kill the leader') await cluster.killLeader();
  else if (action === 'restart the killed member') await cluster.restartKilled();
  else if (action === 'pause the leader') await cluster.pauseLeader();
  else if (action === 'partition a follower') await cluster.partitionFollower();
  else if (action === 'end the fault') await cluster.endFault();
  else throw new Error(`unknown action: ${action}`);
}
