/**
 * `leasehold-cluster --chaos` with commands that misbehave, and when it is interrupted. Each test also checks that no
 * process or temporary file is left.
 * @module-tag slow
 * @module-tag linux
 */
import { spawn } from 'node:child_process';
import { statSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { createApp, prelude, readProc, startChaos } from './chaos-run.ts';

const holder = `${prelude} await client.lock('job', { ttl: '30s' }, () => sleep(600_000));`;

test('a missing command is named', async () => {
  const run = startChaos(['--', 'no-such-program']);
  expect(await run.ended()).toMatchObject({ code: 2, passed: false, failure: { type: 'notStarted' } });
  expect(run.stdout).toMatch(/FAILED: copy \d could not start "no-such-program": there is no such program/);
});

test('a quoted command gets a hint', async () => {
  const { failure } = await startChaos(['--', 'node app.js']).ended();
  expect(failure.text).toContain('there is no such program; do not quote the command with its arguments');
});

test('a command that exits at once fails with its output, also with --restart', async () => {
  const run = startChaos(['--restart', '--instances=1', '--', 'sh', '-c', 'printf "no config" >&2; exit 3']);
  expect(await run.ended()).toMatchObject({ code: 1, failure: { type: 'exit', output: ['no config'] } });
  expect(run.stdout).toContain('copy 1 exited with 3 before any fault; the command must run until it is stopped');
});

test('Ctrl-C stops a command that never connects, ignores SIGTERM, floods its output and has a daemon', async () => {
  const bystander = spawn('sleep', ['600']);
  onTestFinished(() => void bystander.kill());
  const script = 'trap "" TERM; (setsid sleep 600 &); yes line & cat /dev/zero >&2';
  const run = startChaos(['--instances=2', '--', 'sh', '-c', script]);
  await run.printed('no copy has taken a lock yet');
  const [, peakKiB] = /VmHWM:\s*(\d+)/.exec(readProc(run.child.pid, 'status'));
  expect(Number(peakKiB)).toBeLessThan(400 * 1024);
  run.child.kill('SIGINT');
  expect(await run.ended()).toMatchObject({
    code: 1,
    failure: { type: 'notConnected', text: expect.stringContaining('it must use LEASEHOLD_ENDPOINTS') },
    warnings: [
      'copy 1, copy 2 did not exit within 5.0 s of SIGTERM, and had to be killed',
      "the report has only the last lines of the application's output",
    ],
  });
  expect(statSync(run.page).size).toBeLessThan(2 ** 21);
  expect(bystander.signalCode).toBe(null);
});

test('Ctrl-C resumes a paused holder, and the last check still runs', async () => {
  const cwd = createApp({ 'app.mjs': holder });
  const run = startChaos(['--minutes=5', '--check=true', '--', 'node', 'app.mjs'], { cwd });
  await run.printed('is paused past its TTL of 30');
  // npm forwards the signal that the terminal has already sent.
  run.child.kill('SIGINT');
  setTimeout(() => run.child.kill('SIGINT'), 20);
  const { warnings, ...result } = await run.ended();
  expect(result).toMatchObject({ code: 'SIGINT', passed: false, failure: null, interrupted: true, checksPassed: 2 });
  expect(run.stdout).toContain('stopping; Ctrl-C again skips the last check and the report');
  expect(warnings).toEqual([
    expect.stringContaining('no pause-holder hit the lock "job"'),
    expect.stringMatching(/^not run: kill-holder, .*lose-quorum; raise --minutes/),
  ]);
});

test('a run that is stopped before its first fault has not passed', async () => {
  const cwd = createApp({ 'app.mjs': holder });
  const run = startChaos(['--check=sleep 1', '--', 'node', 'app.mjs'], { cwd });
  await expect.poll(() => run.processes().map((pid) => readProc(pid, 'cmdline'))).toContain('sleep\u00001\u0000');
  run.child.kill('SIGTERM');
  expect(await run.ended()).toMatchObject({ code: 130, faults: [] });
});

test('no process outlives SIGKILL of the test, not even a paused one', async () => {
  const run = startChaos(['--', 'sh', '-c', 'node app.mjs; true'], { cwd: createApp({ 'app.mjs': holder }) });
  await run.printed('is paused past its TTL');
  expect(run.processes().filter((pid) => /^State:\s*T/m.test(readProc(pid, 'status')))).toHaveLength(2);
  run.child.kill('SIGKILL');
  await expect.poll(run.processes).toEqual([]);
});
