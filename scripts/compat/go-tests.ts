/** Runs compiled Go tests and reads their results. */
import { spawn } from 'node:child_process';
import { type Check, completionCheck, type Log } from './client.ts';

export interface GoTests {
  readonly program: string;
  /** The folder of their package, as they read files beside it. */
  readonly cwd: string;
  readonly args: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
}

/** Reports subtests instead of their parent test, and leaves out skipped tests. */
export function runGoTests({ program, cwd, args, env = {} }: GoTests, log: Log): Promise<readonly Check[]> {
  const child = spawn(program, ['-test.v', ...args], {
    cwd,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let out = '';
  child.stdout.on('data', (chunk: Buffer) => {
    out += chunk.toString();
    log(chunk.toString());
  });
  child.stderr.on('data', (chunk: Buffer) => log(chunk.toString()));
  return new Promise((resolve) => {
    child.on('error', (error) => resolve([{ name: 'starts', failed: error.message }]));
    child.on('close', (code, signal) => {
      const checks = parseGoTestOutput(out);
      const hasFailure = checks.some(({ failed }) => failed !== undefined);
      resolve(
        code === 0 || hasFailure ? checks : [...checks, { name: completionCheck, failed: `exit ${code ?? signal}` }],
      );
    });
  });
}

export function parseGoTestOutput(out: string): readonly Check[] {
  const results = [...out.matchAll(/^ *--- (PASS|FAIL|SKIP): (\S+)/gm)].map(([, end, name = '']) => ({ end, name }));
  const isLeaf = (name: string): boolean => !results.some((other) => other.name.startsWith(`${name}/`));
  return results
    .filter(({ end, name }) => end !== 'SKIP' && isLeaf(name))
    .map(({ end, name }) => (end === 'PASS' ? { name } : { name, failed: failureReason(out, name) }));
}

/** The first assertion of a failed test, or its last line. */
function failureReason(out: string, name: string): string {
  const testLines: string[] = [];
  let current = '';
  for (const line of out.split('\n')) {
    const heading = /^=== \w+ +(\S+)$/.exec(line);
    if (heading !== null) current = heading[1] ?? '';
    else if (current === name && !/^ *--- /.test(line)) testLines.push(line.trim());
  }
  const at = testLines.findIndex((line) => /^Error: /.test(line));
  const excerpt = at < 0 ? testLines.filter((line) => line !== '').slice(-1) : testLines.slice(at, at + 3);
  return excerpt.join(' ').replace(/\s+/g, ' ').slice(0, 300) || 'no output';
}
