/**
 * The machines of members: this one, or three network namespaces of which each can be cut off. A program that wants these runs itself again
 * beside them (`machines.sh`).
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const begin = fileURLToPath(new URL('machines.sh', import.meta.url));
/** Arguments of `unshare` that run the command after them beside three new network namespaces. */
export const machinesArguments: readonly string[] = ['--mount', '--net', begin];
/** Tells the second run that it is one. */
const variable = 'CHAOS_MACHINES';

/** Whether members have machines of their own. */
export const apart = process.env[variable] !== undefined;

/** Where this process is reached. */
export const ownAddress = apart ? '10.0.0.100' : '127.0.0.1';

/** Where the member `n1`, `n2` or `n3` is reached. */
export function addressOf(member = ''): string {
  return apart ? `10.0.0.${member.slice(1)}` : ownAddress;
}

/** A command line that runs on the member's machine. */
export function commandOn(member: string, command: readonly string[]): readonly string[] {
  return apart ? ['ip', 'netns', 'exec', member, ...command] : command;
}

/** Why there can be none; undefined if there can. */
export function machinesMissing(): string | undefined {
  const blackhole = ['tc', 'qdisc', 'replace', 'dev', 'n1', 'root', 'blackhole'];
  const { status, error, stderr } = spawnSync('unshare', [...machinesArguments, ...blackhole], { encoding: 'utf8' });
  return status === 0 ? undefined : (error?.message ?? stderr.trim().split('\n')[0]);
}

/** The environment of a program that is started with `machinesArguments`. */
export function machinesEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, [variable]: '1' };
}

/** Runs this program again, beside machines of its own. Resolves with its exit code. */
export function runApart(): Promise<number> {
  const again = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const child = spawn('unshare', [...machinesArguments, ...again], {
    stdio: 'inherit',
    env: machinesEnvironment(),
  });
  process.on('SIGTERM', () => child.kill('SIGTERM'));
  // Ctrl-C reaches both.
  process.on('SIGINT', () => undefined);
  return new Promise((resolve) => child.once('exit', (code) => resolve(code ?? 1)));
}

/** What a machine cannot do while it is cut off. */
export type Cut = 'hear' | 'speak';

/** Drops every packet to the machine, from it, or both, as a broken cable does. Returns what puts an end to it. */
export function cutOff(member: string, cuts: readonly Cut[]): () => void {
  const rule = (what: string, cut: Cut): void => {
    const device = cut === 'hear' ? ['dev', member] : ['dev', 'eth0'];
    const tc = ['tc', 'qdisc', what, ...device, 'root', ...(what === 'replace' ? ['blackhole'] : [])];
    const [program = '', ...args] = cut === 'hear' ? tc : commandOn(member, tc);
    execFileSync(program, args, { stdio: 'pipe' });
  };
  for (const cut of cuts) rule('replace', cut);
  return () => {
    for (const cut of cuts) rule('delete', cut);
  };
}
