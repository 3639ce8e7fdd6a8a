/** What the cluster keeps of a job's error. Everyone who may read the job sees that, and so does a backup. */
import { execFile, execFileSync } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { scheduled } from './scheduled.ts';

const script = (end) => ['-e', `console.error('PGPASSWORD=secret'); ${end}`, 'secret'];
const thrownBy = (call) => Promise.try(call).catch((error) => error);
const errors = {
  promise: () => thrownBy(() => promisify(execFile)(process.execPath, script('process.exit(3)'))),
  sync: () => thrownBy(() => execFileSync(process.execPath, script('process.exit(4)'), { stdio: 'pipe' })),
  callback: () => new Promise((resolve) => execFile(process.execPath, script('process.exit(5)'), resolve)),
  killed: () => thrownBy(() => promisify(execFile)(process.execPath, script('setInterval(Date, 9)'), { timeout: 500 })),
  missing: () => thrownBy(() => promisify(execFile)('no-such-program', ['secret'])),
  quoted: async () => new Error(`backup: ${(await errors.promise()).message}`),
  other: () => Object.assign(new Error('disk full'), { stderr: 'secret' }),
  coded: () => Object.assign(new Error('duplicate key'), { code: 11000 }),
};

test.each([
  ['promise', 'exit status 3'],
  ['sync', 'exit status 4'],
  ['callback', 'exit status 5'],
  ['killed', 'a command failed: SIGTERM'],
  ['missing', 'a command failed: ENOENT'],
  ['quoted', 'backup: a command failed'],
  ['other', 'disk full'],
  ['coded', 'duplicate key'],
])("the error %s is recorded as %s, without a command's output or arguments", async (kind, expected) => {
  const error = await errors[kind]();
  await scheduled(async ({ other }) => {
    await expect(other.once('a', { occurrence: 'x' }, () => Promise.reject(error))).rejects.toBe(error);
    expect((await other.job('a').show()).runs[0].error).toBe(expected);
    expect((await other.get('once:a:last')).text).not.toContain('secret');
  });
});

test("a partition's last error has no output of a command either", async () => {
  const error = await errors.promise();
  await scheduled(async ({ other, wait }) => {
    await using _ = await other.partitions('p', { count: 1, onError() {} }, () => Promise.reject(error));
    await wait(30_000);
    expect((await other.listPartitions())[0].instances[0].error).toBe('exit status 3');
  });
});

test("the error output in a record of 0.7.0 is not shown, and goes with the record's next write", () =>
  scheduled(async ({ other }) => {
    const run = { attempt: 1, result: 'failed', token: '5', host: 'h', pid: 1, startedAt: 1, duration: 1 };
    const stored = {
      client: 'leasehold',
      lastRun: { ...run, occurrence: 'c', error: 'exit status 3', stderr: '+ PGPASSWORD=secret\n' },
      named: ['a', 'b', 'c'].map((occurrence) => ({ occurrence, attempt: 1, succeeded: false })),
      earlier: [
        { ...run, occurrence: 'b', error: 'Command failed: dump --password=secret' },
        { ...run, occurrence: 'a', error: 'secret\n    exit code: 1', stderr: 'secret\n' },
      ],
    };
    await other.put('once:a:last', JSON.stringify(stored));
    const { runs } = await other.job('a').show();
    expect(runs.map(({ error }) => error)).toEqual(['exit status 3', 'a command failed', 'a command failed']);
    expect(runs.flatMap(Object.values).join()).not.toContain('secret');
    await other.once('a', { occurrence: 'd' }, () => {});
    expect((await other.get('once:a:last')).text).not.toContain('secret');
  }));
