/**
 * The benchmark in small, so that it still runs when its figures are wanted. The figures themselves are no test's business.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { clientHold } from '../../scripts/bench/client-hold.ts';
import { massExpiry } from '../../scripts/bench/mass-expiry.ts';
import { renewals } from '../../scripts/bench/renewals.ts';
import { roadArguments, roads } from '../../scripts/bench/road-arguments.ts';
import { quantile, type Row } from '../../scripts/bench/row.ts';
import { size } from '../../scripts/bench/size.ts';

const script = fileURLToPath(new URL('../../scripts/bench.ts', import.meta.url));

describe('bench', () => {
  it('keeps the leases of a client process over the death of the leader', { timeout: 120_000 }, async () => {
    const rows: Row[] = [];
    const options = {
      leases: 200,
      ttlSeconds: 6,
      minutes: 0.02,
      members: 3,
      target: 'leasehold',
      api: 'keepAlive',
    } as const;
    const checks = await clientHold({ ...options, streams: 'etcd' }, (row) => rows.push(row));
    expect(rows.map(({ figures }) => [figures['lost'], figures['missing'], figures['expired']])).toEqual([
      [0, 0, 0],
      [0, 0, 0],
    ]);
    expect(rows[1]?.figures['clientWasOnLeader']).toBe(1);
    expect(checks.length).toBeGreaterThan(10);
  });

  it('counts every lease that falls due, and none early', { timeout: 60_000 }, async () => {
    const cluster = await ProcessCluster.start({ members: 1, proxied: false });
    try {
      await cluster.ready();
      // Granting and renewing all of them fits into the TTL by far, on a busy machine too.
      const { figures } = await massExpiry(cluster, { leases: 200, ttlSeconds: 8 });
      expect(figures).toMatchObject({ leases: 200, notGone: 0, early: 0 });
      // Lateness counts from the answer, the member's deadline from the request's arrival: a client that is slow to read its answers
      // may see a little less than nothing. What is promised is `early: 0`, from the time of sending, and an end soon after (L4).
      expect(figures['lateMsMax']).toBeLessThan(2_000);
    } finally {
      await cluster.stop();
    }
  });

  it('renews every lease both ways', { timeout: 60_000 }, async () => {
    const cluster = await ProcessCluster.start({ members: 1, proxied: false });
    try {
      await cluster.ready();
      const rows: Row[] = [];
      await renewals(cluster, 2_500, 0.1, (row) => rows.push(row));
      expect(rows).toHaveLength(2);
      for (const { road, figures } of rows) {
        expect(figures['renewed'], road).toBeGreaterThan(0);
        expect((figures['renewed'] ?? 0) % 2_500, road).toBe(0);
      }
    } finally {
      await cluster.stop();
    }
  });

  it('takes a state through its fill, a backup, a start and a compaction', { timeout: 120_000 }, async () => {
    const rows: Row[] = [];
    await size({ members: 1, keys: 500, valueBytes: 100 }, (row) => rows.push(row));
    const { contentMb, ...figures } = rows[0]?.figures ?? {};
    expect(contentMb).toBe(0.06);
    for (const name of ['seconds_fill', 'seconds_backup', 'seconds_start', 'seconds_compaction', 'residentMb_started'])
      expect(figures[name], name).toBeGreaterThan(0);
    // Code that runs for the first time takes more than the meter's threshold.
    for (const name of ['pauseMs_empty_start', 'pauseMs_start']) expect(figures[name], name).toBeGreaterThan(1);
    expect(rows[0]?.checks?.map(({ seen }) => Number.isFinite(seen))).toEqual([true, true, true]);
  });

  it.each([
    ['sideways'],
    ['--keys=0'],
    ['--members=2'],
    ['--ttl=0'],
    ['-w', 'xml'],
    ['--seconds=x'],
    ['--minutes=0'],
    ['--target=etcd', '--renew=both'],
    ['--sideways'],
  ])('refuses %s %s', (...args) => {
    expect(roadArguments(args)).toEqual({ mistake: expect.stringMatching(/./) });
  });

  it.each([
    ['short', 'compare'],
    ['unary', 'compare'],
    ['watch-fanout', 'compare watch'],
  ])('names the command that has replaced %s', (road, command) => {
    expect(roadArguments([road, '--watchers=9', '--streams=3', '--rate=20'])).toEqual({
      mistake: `${road} is measured by \`npm run bench -- ${command} --target=leasehold\``,
    });
  });

  it('ends with one line if the cluster refuses its fill', { timeout: 60_000 }, () => {
    const args = ['--import', 'tsx', script, 'size', '--members=1', '--keys=100', '--value-bytes=3000000'];
    const { status, stderr } = spawnSync(process.execPath, args, {
      encoding: 'utf8',
      timeout: 50_000,
      killSignal: 'SIGINT',
    });
    expect(status).toBe(1);
    expect(stderr).toMatch(/^fill\nbench: preparing for the load: .* larger than max .*\n$/);
  });

  it('says what it refuses, and shows what there is', () => {
    const run = (arg: string) => spawnSync(process.execPath, ['--import', 'tsx', script, arg], { encoding: 'utf8' });
    expect(run('sideways')).toMatchObject({ status: 2, stderr: 'bench: sideways is no road; --help lists all\n' });
    const { stdout, status } = run('--help');
    expect(status).toBe(0);
    for (const road of roads) expect(stdout).toContain(`\n  ${road}  `);
  });

  it('takes what is not said from the roads', () => {
    expect(roadArguments([])).toMatchObject({ roads: ['mass-expiry'], members: 3, leases: undefined });
    expect(roadArguments(['hold', '--leases=7', '-w', 'json'])).toMatchObject({
      roads: ['hold'],
      leases: 7,
      write: 'json',
    });
    expect(roadArguments(['--target=etcd'])).toMatchObject({ renew: 'etcd' });
  });

  it('takes quantiles of what is sorted', () => {
    expect([quantile([], 0.5), quantile([1, 2, 3, 4], 0.5), quantile([1, 2, 3], 1), quantile([7], 0)]).toEqual([
      0, 3, 3, 7,
    ]);
  });
});
