/**
 * Implements `leasehold-cluster -- COMMAND`: runs the command on a temporary cluster. The command has the standard
 * streams and the terminal, so the launcher writes only to standard error.
 */
import type { ChildProcess } from 'node:child_process';
import { constants } from 'node:os';
import { onAbort } from '../../src/client/abort.ts';
import { findProgram, startProgram } from '../../src/platform/find-program.ts';
import { watchGroupSignals } from '../../src/platform/group-signals.ts';
import { treeEnvironment } from '../../src/platform/process-tree.ts';
import { type JobState, Supervision } from '../../src/tools/cli/lock/supervision.ts';
import type { StartContext } from './context.ts';
import { showTail } from './output.ts';
import { waitUntilServing } from './startup.ts';
import { withoutDeadline } from './supervision.ts';
import { endpointVariables, startTemporaryCluster } from './temporary-cluster.ts';

export interface CommandOptions {
  readonly command: readonly string[];
  readonly members: number | undefined;
  readonly memberFlags: readonly string[];
}

/** How long the command has to exit after a signal, and its descendants after its exit. */
const graceMs = 5_000;
/** The exit statuses of a shell for a command that cannot start. */
const statusOf = { notExecutable: 126, missing: 127 } as const;

/** Returns the command's exit status as a shell reports it, or 1 if the cluster does not start. */
export async function runCommand(options: CommandOptions, context: StartContext): Promise<number> {
  const { command, members = 3, memberFlags: flags } = options;
  const [name = ''] = command;
  const search = findProgram(name);
  if (search !== 'found') {
    const remedy = name.includes(' ') ? 'do not quote the command with its arguments' : 'check its name and the PATH';
    const reason = search === 'missing' ? `there is no such program; ${remedy}` : 'it is not executable; run chmod +x';
    context.logError(`leasehold: cannot run ${JSON.stringify(name)}: ${reason}`);
    return statusOf[search];
  }
  const settings = { program: context.memberProgram, members, flags, proxied: false };
  await using temporary = await startTemporaryCluster(settings).catch(({ message }: Error) => {
    context.logError(`leasehold: cannot start a temporary cluster: ${message}`);
    return undefined;
  });
  if (temporary === undefined) return 1;
  const { cluster, env } = temporary;
  context.onStarted(cluster);
  const result = await waitUntilServing(cluster, context);
  if (context.stop.aborted) return signalStatus(signalOf(context.stop) ?? 'SIGTERM');
  if (result?.type !== 'serving') return 1;
  context.logError(context.colors.dim(`leasehold: a temporary cluster serves at ${cluster.endpoints.join()}`));
  // The logs are deleted with the data.
  void cluster.watch((member, exitReason) => {
    context.logError(context.colors.red(`leasehold: ${member.name} ended: ${exitReason}`));
    showTail(member, context);
  });
  return await supervise(command, { ...env, ...endpointVariables(cluster.endpoints) }, context);
}

/** Runs the command, and then stops what it has left running. Those processes can still release their locks. */
async function supervise(
  command: readonly string[],
  env: NodeJS.ProcessEnv,
  { stop, stopNow, logError }: StartContext,
): Promise<number> {
  const [name, startedMs] = [crypto.randomUUID(), Date.now()];
  const failToStart = (reason: string): number => {
    logError(`leasehold: cannot run ${JSON.stringify(command[0])}: ${reason}`);
    return statusOf.notExecutable;
  };
  let child: ChildProcess;
  try {
    child = startProgram(command, treeEnvironment(name, env));
  } catch (error) {
    return failToStart((error as Error).message);
  }
  const exited = new Promise<number>((resolve) => {
    child.on('exit', (code, signal) => resolve(signal === null ? (code ?? 1) : signalStatus(signal)));
    child.on('error', ({ message }) => resolve(failToStart(`${message}; if it is a script, check its #! line`)));
  });
  let state = withoutDeadline({ name, owner: process.pid, root: child.pid, startedMs }, graceMs);
  const treeExited = Promise.withResolvers<void>();
  const supervision = new Supervision(state, ({ type }) => type === 'done' && treeExited.resolve());
  const update = (change: Partial<JobState>): void => {
    state = { ...state, ...change };
    supervision.update(state);
  };
  using group = watchGroupSignals();
  const passSignalOn = async (signal: NodeJS.Signals | undefined): Promise<void> => {
    const hasReachedGroup = signal !== undefined && (await group.hasReachedGroup());
    if (state.stop === undefined) update({ stop: signal ?? 'SIGTERM', hasReachedGroup });
  };
  let signalPassed: Promise<void> | undefined;
  onAbort(stop, () => (signalPassed = passSignalOn(signalOf(stop))));
  onAbort(stopNow, () => update({ stop: 'lost', deadline: { monotonicMs: 0, wallMs: 0 } }));
  const status = await exited;
  await signalPassed;
  update({ stop: state.stop ?? 'SIGTERM', exited: true });
  await treeExited.promise;
  return status;
}

/** Undefined if the launcher stops for another reason, such as the exit of npm. */
function signalOf({ reason }: AbortSignal): NodeJS.Signals | undefined {
  return typeof reason === 'string' ? (reason as NodeJS.Signals) : undefined;
}

function signalStatus(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}
