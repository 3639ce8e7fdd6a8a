/**
 * Optionally runs each of three members in its own network namespace, so that it can be partitioned. A program that
 * needs this re-executes itself under `namespaces.sh`.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const setupScript = fileURLToPath(new URL('namespaces.sh', import.meta.url));
/** The `unshare` arguments that set up three network namespaces and run the command that follows. */
export const unshareArguments: readonly string[] = ['--mount', '--net', setupScript];
/** Set in the re-executed process. */
const variable = 'CHAOS_MACHINES';

export const usesNamespaces = process.env[variable] !== undefined;

/** The IP address of this process. */
export const ownAddress = usesNamespaces ? '10.0.0.100' : '127.0.0.1';

/** Returns the IP address of member `n1`, `n2` or `n3`. */
export function memberAddress(member = ''): string {
  return usesNamespaces ? `10.0.0.${member.slice(1)}` : ownAddress;
}

/** Wraps a command so that it runs in the member's namespace. */
export function inNamespace(member: string, command: readonly string[]): readonly string[] {
  return usesNamespaces ? ['ip', 'netns', 'exec', member, ...command] : command;
}

/** Returns the reason why namespaces are unavailable, or undefined if they work. */
export function checkNamespaceSupport(): string | undefined {
  const blackhole = ['tc', 'qdisc', 'replace', 'dev', 'n1', 'root', 'blackhole'];
  const { status, error, stderr } = spawnSync('unshare', [...unshareArguments, ...blackhole], { encoding: 'utf8' });
  return status === 0 ? undefined : (error?.message ?? stderr.trim().split('\n')[0]);
}

/** The environment for a program that is started with `unshareArguments`. */
export function namespaceEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, [variable]: '1' };
}

/** Re-executes this program with namespaces, and resolves with its exit code. */
export function runWithNamespaces(): Promise<number> {
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const child = spawn('unshare', [...unshareArguments, ...command], {
    stdio: 'inherit',
    env: namespaceEnvironment(),
  });
  process.on('SIGTERM', () => child.kill('SIGTERM'));
  // Ctrl-C reaches the child directly.
  process.on('SIGINT', () => undefined);
  return new Promise((resolve) => child.once('exit', (code) => resolve(code ?? 1)));
}

/** The direction to block: `hear` is incoming traffic, and `speak` is outgoing traffic. */
export type BlockedDirection = 'hear' | 'speak';

/** Drops all of the member's packets in the given directions. Returns a function that heals the partition. */
export function cutOff(member: string, cuts: readonly BlockedDirection[]): () => void {
  const rule = (action: string, cut: BlockedDirection): void => {
    const device = cut === 'hear' ? ['dev', member] : ['dev', 'eth0'];
    const tc = ['tc', 'qdisc', action, ...device, 'root', ...(action === 'replace' ? ['blackhole'] : [])];
    const [program = '', ...args] = cut === 'hear' ? tc : inNamespace(member, tc);
    execFileSync(program, args, { stdio: 'pipe' });
  };
  for (const cut of cuts) rule('replace', cut);
  return () => {
    for (const cut of cuts) rule('delete', cut);
  };
}
