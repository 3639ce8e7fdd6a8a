/**
 * Cleans up after the members that cannot notice that their application has ended: those that are paused or down. It
 * is a small process that runs from the first such member until these are closed (docs/decisions/0064).
 */
import { type ChildProcess, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import type { MemberCommand } from './member-command.ts';

/** What a member would leave behind. */
interface Leftovers {
  readonly tempDirs: readonly string[];
  readonly pausedPid: number | undefined;
}

/**
 * Each line of the input replaces the list of leftovers. The kernel closes the input however the application ends.
 * The signals are those that supervisors send to all descendants of an application.
 */
const script = `// leasehold watchdog
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR2']) process.on(signal, () => {});
let members = [];
require('node:readline').createInterface({ input: process.stdin })
  .on('line', (line) => { try { members = JSON.parse(line); } catch {} })
  .on('close', () => {
    for (const { pausedPid } of members) try { if (pausedPid) process.kill(pausedPid, 'SIGKILL'); } catch {}
    for (const path of members.flatMap(({ tempDirs }) => tempDirs)) {
      try { require('node:fs').rmSync(path, { recursive: true, force: true, maxRetries: 3 }); } catch {}
    }
  });`;

export class Watchdog {
  readonly #members = new Map<MemberCommand, Leftovers>();
  #running: { readonly child: ChildProcess; readonly exited: Promise<unknown> } | undefined;

  /** If the application ends before `release`, deletes the member's temporary directories and kills `pausedPid`. */
  track(member: MemberCommand, pausedPid?: number): void {
    const { tempDirs, env } = member;
    if (tempDirs.length === 0 && pausedPid === undefined && !this.#members.has(member)) return;
    this.#members.set(member, { tempDirs, pausedPid });
    if (this.#running === undefined) this.#start(env);
    this.#send();
  }

  /** After the last member, resolves when the process has exited. Never rejects. */
  async release(member: MemberCommand): Promise<void> {
    if (!this.#members.delete(member) || this.#running === undefined) return;
    this.#send();
    if (this.#members.size > 0) return;
    const { child, exited } = this.#running;
    this.#running = undefined;
    child.ref();
    if (child.pid !== undefined) child.kill('SIGKILL');
    await exited;
  }

  #start(env: NodeJS.ProcessEnv): void {
    const child = spawn(process.execPath, ['-e', script], {
      env: { ...env, NODE_OPTIONS: undefined },
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
      windowsHide: true,
    });
    // If it cannot run, `close` still cleans up.
    const exited = new Promise((resolve) => child.on('error', resolve).on('exit', resolve));
    child.unref();
    (child.stdin as Socket | undefined)?.unref().on('error', () => {});
    this.#running = { child, exited };
  }

  #send(): void {
    this.#running?.child.stdin?.write(`${JSON.stringify([...this.#members.values()])}\n`);
  }
}
