/**
 * A second `npm start` finds its data on any ports, including data without a member list. It
 * rejects a different number of members.
 * @module-tag slow
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { checkPortsFree, layout } from '../../../cluster/launcher/layout.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { tempDir } from '../../support/temp.ts';
import { openConnection, TestClient } from '../support/helpers.ts';

const program = fileURLToPath(new URL('../../../dist/bin/cluster.js', import.meta.url));
let home = '';
const running: ChildProcess[] = [];
beforeEach(() => {
  home = tempDir('leasehold-again-');
});
afterEach(async () => {
  for (const child of running.splice(0)) await terminate(child);
});

async function freeBasePort(): Promise<number> {
  for (;;) {
    const [base = 0] = await freePorts(1);
    if (base < 65_000 && (await checkPortsFree(layout({ members: 3, basePort: base, dataDir: home }))) === undefined) {
      return base;
    }
  }
}

/** Starts the launcher and waits until it serves or exits. Returns its output. */
function start(...flags: string[]): Promise<string> {
  const child = spawn(process.execPath, [program, `--data-dir=${home}`, ...flags], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  running.push(child);
  let output = '';
  return new Promise((resolve) => {
    const onData = (text: Buffer): void => {
      output += text.toString();
      if (output.includes('Ctrl-C stops everything')) resolve(output);
    };
    child.stdout.on('data', onData);
    child.stderr.on('data', onData);
    child.once('close', () => resolve(output));
  });
}

function terminate(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
  const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  child.kill('SIGTERM');
  return exited;
}

async function stop(): Promise<void> {
  await terminate(running.pop() as ChildProcess);
}

async function withClient<T>(port: number, action: (client: TestClient) => Promise<T>): Promise<T> {
  const connection = openConnection(`127.0.0.1:${port}`);
  try {
    return await retry(() => action(new TestClient(connection.client)));
  } finally {
    connection.close();
  }
}

test('the launcher reuses its data on any ports', async () => {
  const [first, other] = [await freeBasePort(), await freeBasePort()];
  expect(await start(`--base-port=${first}`)).toMatch(/^starting n1, n2, n3 …\n.*3 members serve/s);
  await withClient(first, (client) => client.put('kept'));
  await stop();

  expect(await start('--members=1')).toBe(
    `leasehold: --members: the data in ${home} are of 3 members; leave the flag out, or use another --data-dir\n`,
  );

  // Use new ports, with and without the stored member list.
  for (const list of ['kept', 'gone']) {
    if (list === 'gone') for (const name of ['n1', 'n2', 'n3']) rmSync(join(home, name, 'member', 'MEMBERS'));
    const output = await start(`--base-port=${other}`);
    expect(output).toContain('starting n1, n2, n3 with existing data …');
    expect(output).toContain(`n3  http://127.0.0.1:${other + 20}`);
    expect(await withClient(other + 20, (client) => client.count('kept'))).toBe(1);
    await stop();
  }

  // Without --base-port, the original ports are used.
  expect(await start()).toContain(`n3  http://127.0.0.1:${first + 20}`);
  expect(await withClient(first, (client) => client.count('kept'))).toBe(1);
  await stop();
}, 300_000);
