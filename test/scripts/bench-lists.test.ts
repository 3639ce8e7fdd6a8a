/**
 * `npm run bench -- lists`: its words, its table and its judgement; and clients that list from one member, in small.
 * @module-tag slow
 */
import { describe, expect, it } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { TcpProxy } from '../../cluster/links.ts';
import { listsArguments } from '../../scripts/bench/lists/arguments.ts';
import { listing } from '../../scripts/bench/lists/listing.ts';
import { nameOf, rows, titleOf } from '../../scripts/bench/lists/rows.ts';
import type { Small } from '../../scripts/bench/lists/small.ts';
import { type Found, headOf, misses, simpleOf } from '../../scripts/bench/lists/write.ts';
import { Connection } from '../../scripts/bench/load/connection.ts';
import { fill, keyAt } from '../../scripts/bench/load/fill.ts';

const small: Small = {
  callMsMedian: 1.25,
  callMsLongest: 140,
  renewalMsMedian: 2,
  renewalMsLongest: 90.04,
  missed: 0,
  failed: 0,
  firstError: '',
};
const ours: Found = {
  row: '1 client',
  target: 'leasehold',
  lists: 3,
  failed: 0,
  firstError: '',
  megabytesPerSecond: 250,
  small,
  apart: small,
};

describe('lists', () => {
  it('are read whole over a slow line, with small things beside them', { timeout: 60_000 }, async () => {
    const cluster = await ProcessCluster.start({ members: 1, proxied: false });
    const line = new TcpProxy({ host: '127.0.0.1', port: cluster.members[0]?.clientPort ?? 0 });
    try {
      await cluster.ready();
      line.slow('down', 2e6);
      await line.listen();
      const connection = new Connection(cluster.endpoints[0] as string);
      await connection.ready;
      await fill([connection], { prefix: 'l/', keys: 1_000, valueBytes: 1_000, text: 'v' });
      connection.close();
      const listed = await listing({
        endpoints: [`127.0.0.1:${line.port}`, ...cluster.endpoints],
        from: keyAt('l/', 0).toString(),
        end: keyAt('l/', 1_000).toString(),
        seconds: 0.1,
        bytesMin: 1e6,
      });
      expect(listed).toMatchObject({ failed: 0, firstError: '', small: { missed: 0, failed: 0, firstError: '' } });
      expect(listed.lists).toBeGreaterThan(1);
      expect(listed.small.callMsMedian).toBeGreaterThan(0);
      expect(listed.small.renewalMsMedian).toBeGreaterThan(0);
      // All lists end within 0.1 s but the one over the slow line, which lets one read of 64 KiB and 20 ms pass ahead of its time.
      const listMegabytes = 1.03;
      const shortestSeconds = (listMegabytes - 0.065536) / 2 - 0.02;
      expect(listed.megabytesPerSecond / listed.lists).toBeLessThan(listMegabytes / shortestSeconds);
    } finally {
      await line.close();
      await cluster.stop();
    }
  });

  it('make a table', () => {
    const broken = { ...ours, target: 'etcd', failed: 2, firstError: '14 gone', megabytesPerSecond: 9.96 } as const;
    expect(`${headOf()}${simpleOf(ours)}${simpleOf(broken)}`).toBe(`\
                  same connection                 another connection      events   calls   lists        
                   call, ms    renewal, ms       call, ms    renewal, ms  missed  failed  failed    MB/s
  leasehold       1.3 / 140     2.0 / 90.0      1.3 / 140     2.0 / 90.0       0       0       0     250
  etcd            1.3 / 140     2.0 / 90.0      1.3 / 140     2.0 / 90.0       0       0       2    10.0
    14 gone
`);
  });

  it('are judged beside etcd, but for noise', () => {
    expect(misses(ours, undefined)).toEqual([]);
    expect(misses(ours, { ...ours, small: { ...small, callMsLongest: 60 } })).toEqual([]);
    expect(misses(ours, { ...ours, small: { ...small, callMsLongest: 59 } })).toEqual([
      'the longest small call took 140 ms on the same connection, with etcd 59.0',
    ]);
    expect(misses({ ...ours, apart: { ...small, callMsMedian: 3 } }, ours)).toEqual([
      'the median small call took 3.0 ms on another connection, with etcd 1.3',
    ]);
    const apart = { ...small, renewalMsLongest: 501, missed: 1, failed: 2 };
    expect(misses({ ...ours, failed: 3, apart }, undefined)).toEqual([
      '3 lists failed',
      '2 small calls failed on another connection',
      '1 events were missed on another connection',
      'a renewal took 501 ms on another connection, above 500',
    ]);
  });

  it('read their command line', () => {
    expect(listsArguments([])).toEqual({
      targets: ['leasehold', 'etcd'],
      rows,
      quick: false,
      check: false,
      write: 'simple',
    });
    expect(new Set(rows.map(nameOf)).size).toBe(rows.length);
    expect(listsArguments(['--quick'])).toMatchObject({ rows: rows.filter(({ quick }) => quick), quick: true });
    const chosen = listsArguments(['--only=go,4x40-slow', '--target=leasehold', '--check', '-wjson']);
    expect(chosen).toMatchObject({ targets: ['leasehold'], check: true, write: 'json' });
    expect('rows' in chosen && chosen.rows.map(titleOf)).toEqual([
      '4 clients, 40 MB, 3 MB/s',
      'Go client, 180 MB, 12 MB/s',
    ]);
    expect(listsArguments(['--help'])).toEqual({ help: true });
  });

  it.each([['sideways'], ['--only=1x1'], ['--target=consul'], ['--check', '--target=etcd'], ['-wxml']])(
    'refuse %s %s',
    (...args) => {
      expect(listsArguments(args)).toEqual({ mistake: expect.stringMatching(/./) });
    },
  );
});
