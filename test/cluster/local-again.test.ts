/**
 * `npm start` a second time: on other ports it finds its data, also those of release 0.1.0, which left no list of members; with another
 * count of members it says what the data are of. Real processes.
 * @module-tag slow
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { freePorts, layout, portMistake } from '../../cluster/layout.ts';
import { tempDir } from '../support/temp.ts';
import { Caller, insist, lineTo } from './wire.ts';

const program = fileURLToPath(new URL('../../dist/bin/cluster.js', import.meta.url));
let home = '';
const running: ChildProcess[] = [];
beforeEach(() => {
  home = tempDir('leasehold-again-');
});
afterEach(async () => {
  for (const child of running.splice(0)) await ended(child);
});

async function freeBase(): Promise<number> {
  for (;;) {
    const [base = 0] = await freePorts(1);
    if (base < 65_000 && (await portMistake(layout({ members: 3, basePort: base, dataDir: home }))) === undefined)
      return base;
  }
}

/** Starts it with these flags and waits until it serves, or ends. Returns what it said. */
function start(...flags: string[]): Promise<string> {
  const child = spawn(process.execPath, [program, `--data-dir=${home}`, ...flags], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  running.push(child);
  let said = '';
  return new Promise((resolve) => {
    const hear = (text: Buffer): void => {
      said += text.toString();
      if (said.includes('Ctrl-C stops everything')) resolve(said);
    };
    child.stdout.on('data', hear);
    child.stderr.on('data', hear);
    child.once('close', () => resolve(said));
  });
}

function ended(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
  const gone = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  child.kill('SIGTERM');
  return gone;
}

async function stop(): Promise<void> {
  await ended(running.pop() as ChildProcess);
}

async function asked<T>(port: number, ask: (caller: Caller) => Promise<T>): Promise<T> {
  const line = lineTo(`127.0.0.1:${port}`);
  try {
    return await insist(() => ask(new Caller(line.client)));
  } finally {
    line.close();
  }
}

test('the data are found again, on whatever ports', async () => {
  const [first, other] = [await freeBase(), await freeBase()];
  expect(await start(`--base-port=${first}`)).toContain('3 members serve');
  await asked(first, (caller) => caller.put('kept'));
  await stop();

  expect(await start('--members=1')).toBe(
    `leasehold: --members: the data in ${home} are of 3 members; leave the flag out, or use another --data-dir\n`,
  );

  // On ports that the members do not know of each other, with their list and without it.
  for (const list of ['kept', 'gone']) {
    if (list === 'gone') for (const name of ['n1', 'n2', 'n3']) rmSync(join(home, name, 'member', 'MEMBERS'));
    expect(await start(`--base-port=${other}`)).toContain(`n3  http://127.0.0.1:${other + 20}`);
    expect(await asked(other + 20, (caller) => caller.count('kept'))).toBe(1);
    await stop();
  }

  // Without a word about ports: those that the data were made with.
  expect(await start()).toContain(`n3  http://127.0.0.1:${first + 20}`);
  expect(await asked(first, (caller) => caller.count('kept'))).toBe(1);
  await stop();
}, 300_000);
