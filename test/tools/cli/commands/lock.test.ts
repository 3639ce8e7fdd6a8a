/**
 * Tests `leasectl lock` and `leasectl elect` against leasehold and, if available, etcd. Output and exit codes match
 * etcdctl 3.4.23.
 * @module-tag slow
 */
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { toInt64 } from '../../../../src/server/api/wire/int64.ts';
import { leasectl } from '../../../../src/tools/cli/leasectl.ts';
import { plainCall } from '../../../server/api/plain-call.ts';
import { Fixture, until, WireClient } from '../../../server/api/wire-client.ts';
import { RealEtcd } from '../../../support/real-etcd.ts';
import { runLeasectl } from '../run-leasectl.ts';

let fixture: Fixture;
let etcd: RealEtcd | undefined;
const channels: grpc.Client[] = [];

beforeAll(async () => {
  fixture = await Fixture.start();
});
afterAll(async () => {
  for (const channel of channels) channel.close();
  await fixture.stop();
  etcd?.stop();
  expect(fixture.bugs).toEqual([]);
});

/** A command that runs until it is interrupted. */
class RunningCommand {
  readonly #interrupt = new AbortController();
  readonly ended: Promise<number>;
  out = '';
  err = '';

  constructor(endpoint: string, argv: readonly string[]) {
    this.ended = leasectl([`--endpoints=${endpoint}`, ...argv], {
      env: { PATH: process.env['PATH'] },
      sink: {
        out: (text) => {
          this.out += Buffer.from(text as string).toString('latin1');
        },
        err: (text) => {
          this.err += text;
        },
      },
      interrupted: this.#interrupt.signal,
      input: async () => new Uint8Array(0),
    });
  }

  interrupt(): Promise<number> {
    this.#interrupt.abort();
    return this.ended;
  }

  waitForOutput(pattern: RegExp): Promise<void> {
    return until(() => pattern.test(this.out), `it prints ${pattern}; it printed ${this.out}${this.err}`);
  }
}

describe('usage errors', () => {
  test.each([
    ['lock', 128, 'lock takes a lock name argument and an optional command to execute'],
    ['elect', 128, 'elect takes one election name argument and an optional proposal argument'],
    ['elect a b c', 128, 'elect takes one election name argument and an optional proposal argument'],
    ['elect a', 128, 'no proposal argument but -l not set'],
    ['elect a b -l', 128, 'proposal given but -l is set'],
    ['put a b --ttl=0s', 128, '--ttl must be greater than 0s; omit it for a permanent key'],
    ['lock a --no-wait --wait=1s', 128, '--no-wait and --wait cannot be combined; use one of them'],
    ['lock a --shared --limit=2', 128, '--shared and --limit cannot be combined; use one of them'],
    ['lock a --limit=0', 128, '--limit is the maximum number of holders and must be at least 1'],
    ['lock a sh -c true', 1, 'unknown flag: -c (put -- before the command: lock a -- sh -c ...)'],
    ['lock a ls -l', 1, 'unknown flag: -l (put -- before the command: lock a -- ls -l ...)'],
    ['lock a -w table', 4, 'table not supported as output format'],
    ['lock --ttl=abc a', 1, 'invalid argument "abc" for "--ttl" flag: strconv.ParseInt: parsing "abc": invalid syntax'],
  ])('leasectl %s', async (line, code, text) => {
    const run = await runLeasectl([...line.split(' '), '--endpoints=127.0.0.1:1'], {});
    expect(run).toEqual({ code, out: '', err: `Error: ${text}\n` });
  });
});

async function etcdEndpoint() {
  etcd ??= await RealEtcd.start();
  return etcd.address;
}

describe('against leasehold', () => lockTests(() => `127.0.0.1:${fixture.port}`));
describe('against etcd', { tags: ['etcd'] }, () => lockTests(etcdEndpoint));

function lockTests(getEndpoint) {
  let endpoint: string;
  let client: WireClient;
  const countKeys = async (name: string): Promise<number> => {
    const response = await plainCall(client, 'KV/Range', { key: `${name}/`, rangeEnd: `${name}0` });
    return 'code' in response ? -1 : Number(response['count'] ?? 0);
  };
  const countLeases = async (): Promise<number> => {
    const response = await plainCall(client, 'Lease/LeaseLeases', {});
    return 'code' in response ? -1 : ((response['leases'] as readonly unknown[] | undefined)?.length ?? 0);
  };
  beforeAll(async () => {
    endpoint = await getEndpoint();
    const channel = new grpc.Client(endpoint, grpc.credentials.createInsecure());
    channels.push(channel);
    client = new WireClient(channel);
  });

  test('holds a lock until interrupted, and leaves no key or lease', async () => {
    const holder = new RunningCommand(endpoint, ['lock', 'mutex']);
    await holder.waitForOutput(/^mutex\/[0-9a-f]+\n\n$/);
    const next = new RunningCommand(endpoint, ['lock', 'mutex', '-w', 'json']);
    await expect.poll(() => countKeys('mutex'), { timeout: 10_000 }).toBe(2);
    expect(await holder.interrupt()).toBe(0);
    await next.waitForOutput(/^\{"header":\{.*\},"kvs":\[\{"key":".*"create_revision":\d+.*\],"count":1\}\n$/);
    expect(await next.interrupt()).toBe(0);
    expect(await countKeys('mutex')).toBe(0);
    expect(await countLeases()).toBe(0);
    expect(holder.err + next.err).toBe('');
  });

  test('an interrupted waiter leaves no key', async () => {
    const holder = new RunningCommand(endpoint, ['lock', 'mutex']);
    await holder.waitForOutput(/^mutex/);
    const waiting = new RunningCommand(endpoint, ['lock', 'mutex']);
    await expect.poll(() => countKeys('mutex'), { timeout: 10_000 }).toBe(2);
    expect(await waiting.interrupt()).toBe(1);
    expect(waiting.err).toBe('Error: context canceled\n');
    expect(await countKeys('mutex')).toBe(1);
    await holder.interrupt();
  });

  test.each([
    ['--shared', 'read lock, 2 readers', []],
    ['--limit=2', 'semaphore, 2 of 2 permits held', ['--limit=2']],
  ])('%s admits two holders, and why lists them and the waiter', async (flag, summary, waiterFlags) => {
    const holders = [[flag], [flag, '--no-wait']].map(
      (flags) => new RunningCommand(endpoint, ['lock', 'pool', ...flags]),
    );
    for (const holder of holders) await holder.waitForOutput(/^pool/);
    const waiter = new RunningCommand(endpoint, ['lock', 'pool', '--wait=1m', ...waiterFlags]);
    await expect.poll(() => countKeys('pool'), { timeout: 10_000 }).toBe(3);
    expect(await new RunningCommand(endpoint, ['lock', 'pool', flag, '--no-wait']).ended).toBe(75);
    const { out } = await runLeasectl([`--endpoints=${endpoint}`, 'why', 'pool']);
    expect(out.match(/^\S+(?= +holds it)/gm).sort()).toEqual(holders.map((holder) => holder.out.trim()).sort());
    expect(out).toContain(summary);
    expect(waiter.out).toBe('');
    for (const holder of holders) await holder.interrupt();
    await waiter.waitForOutput(/^pool/);
    expect(out).toContain(`1, next ${waiter.out.trim()}`);
    await waiter.interrupt();
  });

  test('a different limit is an error that names both limits', async () => {
    const holder = new RunningCommand(endpoint, ['lock', 'pool', '--limit=17']);
    await holder.waitForOutput(/^pool/);
    const other = new RunningCommand(endpoint, ['lock', 'pool', '--limit=23']);
    expect(await other.ended).toBe(1);
    expect(other.err).toMatch(/17.*23|23.*17/);
    await holder.interrupt();
  });

  test.each([
    ['--no-wait', 'is busy'],
    ['--wait=0', 'is busy'],
    ['--wait=300ms', 'was not acquired within 0.3s'],
  ])('%s exits with 75 if the lock is busy, and leaves no key or lease', async (flag, text) => {
    const holder = new RunningCommand(endpoint, ['lock', 'mutex', '--wait=1ms']);
    await holder.waitForOutput(/^mutex/);
    const other = new RunningCommand(endpoint, ['lock', 'mutex', flag]);
    expect(await other.ended).toBe(75);
    expect(other.err).toContain(`Error: lock "mutex" ${text}`);
    expect([await countKeys('mutex'), await countLeases()]).toEqual([1, 1]);
    await holder.interrupt();
  });

  test.each(['90', '1m30s', '89.2s'])('--ttl=%s grants 90 seconds', async (ttl) => {
    const holder = new RunningCommand(endpoint, ['lock', 'mutex', `--ttl=${ttl}`]);
    await holder.waitForOutput(/^mutex/);
    const { out } = await runLeasectl([
      `--endpoints=${endpoint}`,
      'lease',
      'timetolive',
      parseLeaseId(holder.out).toString(16),
    ]);
    expect(out).toContain('granted with TTL(90s)');
    await holder.interrupt();
  });

  test.each([
    [['lock', 'mutex'], 'lock lost: its key was deleted\nError: session expired\n'],
    [['elect', 'mutex', 'me'], 'Error: elect: session expired\n'],
  ])('%j fails when its key is deleted', async (argv, err) => {
    const holder = new RunningCommand(endpoint, argv);
    await holder.waitForOutput(/^mutex/);
    await runLeasectl([`--endpoints=${endpoint}`, 'del', '--prefix', '--with-locks', 'mutex/']);
    expect([await holder.ended, holder.err]).toEqual([1, err]);
  });

  test('reports the lock as lost when its lease is revoked', async () => {
    const holder = new RunningCommand(endpoint, ['lock', 'mutex']);
    await holder.waitForOutput(/^mutex/);
    const id = toInt64(parseLeaseId(holder.out));
    await plainCall(client, 'Lease/LeaseRevoke', { ID: id });
    expect(await holder.ended).toBe(1);
    expect(holder.err).toBe('lock lost: its lease was revoked\nError: session expired\n');
  });

  test('an election: a leader, a candidate, an observer', async () => {
    const observer = new RunningCommand(endpoint, ['elect', '-l', 'chair']);
    const one = new RunningCommand(endpoint, ['elect', 'chair', 'one']);
    await one.waitForOutput(/^chair\/[0-9a-f]+\none\n$/);
    const two = new RunningCommand(endpoint, ['elect', 'chair', 'two']);
    await expect.poll(() => countKeys('chair'), { timeout: 10_000 }).toBe(2);
    await observer.waitForOutput(/^chair\/[0-9a-f]+\none\n$/);
    expect(await one.interrupt()).toBe(0);
    await two.waitForOutput(/^chair\/[0-9a-f]+\ntwo\n$/);
    await observer.waitForOutput(/^chair\/[0-9a-f]+\none\nchair\/[0-9a-f]+\ntwo\n$/);
    expect(await two.interrupt()).toBe(0);
    expect(await observer.interrupt()).toBe(0);
    expect(await countKeys('chair')).toBe(0);
  });
}

/** Extracts the lease ID from a printed lock key. */
function parseLeaseId(printed: string): bigint {
  return BigInt(`0x${/\/([0-9a-f]+)/.exec(printed)?.[1] ?? '0'}`);
}

test('freeze and why report that etcd does not support them', { tags: ['etcd'] }, async () => {
  const endpoint = await etcdEndpoint();
  const run = (...argv: string[]) => runLeasectl([`--endpoints=${endpoint}`, ...argv]);
  expect((await run('lease', 'freeze', '5m')).err).toMatch(/^Error: freezing leases requires leasehold/);
  const { code, out } = await run('why', 'deadbeef');
  expect([code, out]).toEqual([
    1,
    expect.stringMatching(/unknown: no member provided records\n.* does not support this query\n/),
  ]);
});
