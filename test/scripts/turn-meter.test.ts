/**
 * The meter of a member's turns, in a process that only collects garbage.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { turnsOf } from '../../scripts/bench/meter/turns.ts';

const meter = new URL('../../scripts/bench/meter/turn-meter.mjs', import.meta.url).href;

/** Collects in short turns until V8's trace has been handed over once, and then works for 60 ms in one. */
const program = `
  import { existsSync } from 'node:fs';
  import { Session } from 'node:inspector';
  import { setImmediate, setTimeout } from 'node:timers/promises';
  let isHandedOver = false;
  const { emit } = Session.prototype;
  Session.prototype.emit = function (name, ...rest) {
    isHandedOver ||= name === 'NodeTracing.dataCollected';
    return emit.call(this, name, ...rest);
  };
  process.emit('SIGUSR2');
  for (let n = 0; !isHandedOver; n++, await setImmediate()) {
    if (n === 200_000) process.exit(1);
    gc({ type: 'minor' });
  }
  await setTimeout(20);
  for (const { user } = process.cpuUsage(); process.cpuUsage().user < user + 60_000; );
  await setTimeout(20);
  process.emit('SIGUSR2');
  for (let n = 0; n < 500 && !existsSync(process.env.BENCH_TURNS + '/' + process.pid + '.turns'); n++) await setTimeout(20);
`;

test('the time that it takes to read V8’s trace is no step', { timeout: 120_000 }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'leasehold-turns-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const args = ['--expose-gc', `--import=${meter}`, '--input-type=module', '--eval', program];
  await promisify(execFile)(process.execPath, args, { env: { ...process.env, BENCH_TURNS: folder } });
  const turns = turnsOf(readFileSync(join(folder, readdirSync(folder)[0] as string), 'latin1'));
  expect(turns.filter(({ stepMs }) => stepMs > 40)).toHaveLength(1);
});
