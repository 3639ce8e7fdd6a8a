/** Runs etcdctl, and masks the output that differs between clusters: IDs, ports, durations and sizes. */
import { spawn } from 'node:child_process';

export interface Run {
  /** Standard output, then standard error, without etcdctl's own log lines. */
  readonly out: string;
  /** Undefined if a signal ended the process. */
  readonly code: number | undefined;
}

const env = { PATH: process.env['PATH'] ?? '', ETCDCTL_API: '3' };

/** Runs one command to completion. `input` is its standard input. */
export function etcdctl(endpoints: string, args: readonly string[], input = ''): Promise<Run> {
  const running = new RunningCommand(endpoints, args, 20_000);
  running.write(input);
  running.child.stdin.end();
  return running.ended;
}

/** A long-running command, such as a watch, lock, campaign or mirror. */
export class RunningCommand {
  readonly child;
  readonly ended: Promise<Run>;
  /** Standard output so far. */
  out = '';
  #err = '';

  constructor(endpoints: string, args: readonly string[], timeoutMs = 60_000) {
    this.child = spawn('etcdctl', ['--endpoints', endpoints, ...args], { env });
    this.child.stdout.on('data', (chunk: Buffer) => {
      this.out += chunk.toString();
    });
    this.child.stderr.on('data', (chunk: Buffer) => {
      this.#err += chunk.toString();
    });
    this.child.stdin.on('error', () => {});
    const killTimer = setTimeout(() => this.child.kill('SIGKILL'), timeoutMs);
    this.ended = new Promise((resolve, reject) => {
      this.child.on('error', reject);
      this.child.on('close', (code) => {
        clearTimeout(killTimer);
        const err = this.#err.replace(/^(\{"level":|\d{4}-\d\d-\d\d |\d{4}\/\d\d\/\d\d ).*\n/gm, '');
        resolve({ out: this.out + err, code: code ?? undefined });
      });
    });
  }

  write(line: string): void {
    this.child.stdin.write(line);
  }

  async waitForOutput(text: string | RegExp, timeoutMs = 15_000): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    const matches = (): boolean => (typeof text === 'string' ? this.out.includes(text) : text.test(this.out));
    while (!matches()) {
      if (performance.now() > endMs) {
        throw new Error(`timed out waiting for ${String(text)} in:\n${this.out}${this.#err}`);
      }
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  /** Ends it as Ctrl-C does. */
  async interrupt(): Promise<Run> {
    this.child.kill('SIGINT');
    return this.ended;
  }
}

/** Member IDs are printed without leading zeros. A short one must have a letter, to tell it from other numbers. */
const hexId = /\b(?:[0-9a-f]{14,16}|(?=\d*[a-f])[0-9a-f]{9,13})\b/g;

/**
 * Numbers IDs and addresses in order of first appearance, and replaces durations and sizes with placeholders. Two
 * clusters in the same state then produce the same text.
 */
export class Mask {
  readonly #seen = new Map<string, string>();

  /** `known` assigns fixed placeholders, for example to the members' endpoints. */
  constructor(known: Readonly<Record<string, string>> = {}) {
    for (const [text, name] of Object.entries(known)) this.#seen.set(text, name);
  }

  apply(text: string): string {
    return text
      .replace(/"raft_term":\d+|"RaftTerm" : \d+/g, 'raft term')
      .replace(/"member_id":\d+|"MemberID" : \d+/g, 'member')
      .replace(/127\.0\.0\.1:(\d+)/g, (match) => this.#name('address', match))
      .replace(hexId, (match) => this.#name('id', BigInt(`0x${match}`).toString(), match))
      .replace(/\b\d{15,20}\b/g, (match) => this.#name('id', match))
      .replace(/\b\d+(\.\d+)?(ms|µs|s)\b/g, '<time>')
      .replace(/\b\d+(\.\d+)? (MB|kB|B)\b/g, '<size>');
  }

  /** An ID of up to 16 decimal digits has two possible `values`, because it may be in either base. */
  #name(kind: string, ...values: readonly string[]): string {
    const known = values.map((value) => this.#seen.get(value)).find((name) => name !== undefined);
    const name = known ?? `<${kind} ${new Set(this.#seen.values()).size}>`;
    for (const value of values) this.#seen.set(value, name);
    return name;
  }
}
