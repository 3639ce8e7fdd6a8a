/**
 * `leasectl lock` and `leasectl elect`, against a member of ours and, where there is one, a real etcd: the outputs, texts and exit
 * codes are those of etcdctl 3.4.23.
 * @module-tag slow
 */
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { leasectl } from '../../src/cli/leasectl.ts';
import { int64Of } from '../../src/wire/int64.ts';
import { plainCall } from '../services/plain-call.ts';
import { Fixture, until, WireClient } from '../services/wire-client.ts';
import { RealEtcd } from '../support/real-etcd.ts';
import { tool } from './run-tool.ts';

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

/** A command that goes on until it is interrupted. */
class Running {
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

  printed(pattern: RegExp): Promise<void> {
    return until(() => pattern.test(this.out), `it prints ${pattern}; it printed ${this.out}${this.err}`);
  }
}

describe('what is said before any member is asked', () => {
  test.each([
    ['lock', 128, 'lock takes a lock name argument and an optional command to execute'],
    ['elect', 128, 'elect takes one election name argument and an optional proposal argument'],
    ['elect a b c', 128, 'elect takes one election name argument and an optional proposal argument'],
    ['elect a', 128, 'no proposal argument but -l not set'],
    ['elect a b -l', 128, 'proposal given but -l is set'],
    ['put a b --ttl=0s', 128, '--ttl needs more than 0s; without it the key stays'],
    ['lock a --no-wait --wait=1s', 128, '--no-wait and --wait cannot be combined; use one of them'],
    ['lock a --shared --limit=2', 128, '--shared and --limit cannot be combined; use one of them'],
    ['lock a --limit=0', 128, '--limit is the maximum number of holders and must be at least 1'],
    ['lock a sh -c true', 1, 'unknown flag: -c (put -- before the command: lock a -- sh -c ...)'],
    ['lock a ls -l', 1, 'unknown flag: -l (put -- before the command: lock a -- ls -l ...)'],
    ['lock a -w table', 4, 'table not supported as output format'],
    ['lock --ttl=abc a', 1, 'invalid argument "abc" for "--ttl" flag: strconv.ParseInt: parsing "abc": invalid syntax'],
  ])('leasectl %s', async (line, code, text) => {
    const run = await tool([...line.split(' '), '--endpoints=127.0.0.1:1'], {});
    expect(run).toEqual({ code, out: '', err: `Error: ${text}\n` });
  });
});

async function etcdEndpoint() {
  etcd ??= await RealEtcd.start();
  return etcd.address;
}

describe('against leasehold', () => lockTests(() => `127.0.0.1:${fixture.port}`));
describe('against etcd', { tags: ['etcd'] }, () => lockTests(etcdEndpoint));

function lockTests(endpointOf) {
  let endpoint: string;
  let client: WireClient;
  const keys = async (name: string): Promise<number> => {
    const answer = await plainCall(client, 'KV/Range', { key: `${name}/`, rangeEnd: `${name}0` });
    return 'code' in answer ? -1 : Number(answer['count'] ?? 0);
  };
  const leases = async (): Promise<number> => {
    const answer = await plainCall(client, 'Lease/LeaseLeases', {});
    return 'code' in answer ? -1 : ((answer['leases'] as readonly unknown[] | undefined)?.length ?? 0);
  };
  beforeAll(async () => {
    endpoint = await endpointOf();
    const channel = new grpc.Client(endpoint, grpc.credentials.createInsecure());
    channels.push(channel);
    client = new WireClient(channel);
  });

  test('a lock is held until the user has had enough, and leaves nothing', async () => {
    const holder = new Running(endpoint, ['lock', 'door']);
    await holder.printed(/^door\/[0-9a-f]+\n\n$/);
    const next = new Running(endpoint, ['lock', 'door', '-w', 'json']);
    await expect.poll(() => keys('door'), { timeout: 10_000 }).toBe(2);
    expect(await holder.interrupt()).toBe(0);
    await next.printed(/^\{"header":\{.*\},"kvs":\[\{"key":".*"create_revision":\d+.*\],"count":1\}\n$/);
    expect(await next.interrupt()).toBe(0);
    expect(await keys('door')).toBe(0);
    expect(await leases()).toBe(0);
    expect(holder.err + next.err).toBe('');
  });

  test('one that waits and is interrupted leaves no key', async () => {
    const holder = new Running(endpoint, ['lock', 'door']);
    await holder.printed(/^door/);
    const waiting = new Running(endpoint, ['lock', 'door']);
    await expect.poll(() => keys('door'), { timeout: 10_000 }).toBe(2);
    expect(await waiting.interrupt()).toBe(1);
    expect(waiting.err).toBe('Error: context canceled\n');
    expect(await keys('door')).toBe(1);
    await holder.interrupt();
  });

  test.each([
    ['--shared', 'read lock, 2 readers', []],
    ['--limit=2', 'semaphore, 2 of 2 permits held', ['--limit=2']],
  ])('%s admits two holders, and why lists them and the waiter', async (flag, summary, waiterFlags) => {
    const holders = [[flag], [flag, '--no-wait']].map((flags) => new Running(endpoint, ['lock', 'pool', ...flags]));
    for (const holder of holders) await holder.printed(/^pool/);
    const waiter = new Running(endpoint, ['lock', 'pool', '--wait=1m', ...waiterFlags]);
    await expect.poll(() => keys('pool'), { timeout: 10_000 }).toBe(3);
    expect(await new Running(endpoint, ['lock', 'pool', flag, '--no-wait']).ended).toBe(75);
    const { out } = await tool([`--endpoints=${endpoint}`, 'why', 'pool']);
    expect(out.match(/^\S+(?= +holds it)/gm).sort()).toEqual(holders.map((holder) => holder.out.trim()).sort());
    expect(out).toContain(summary);
    expect(waiter.out).toBe('');
    for (const holder of holders) await holder.interrupt();
    await waiter.printed(/^pool/);
    expect(out).toContain(`1, next ${waiter.out.trim()}`);
    await waiter.interrupt();
  });

  test('a different limit is an error that names both limits', async () => {
    const holder = new Running(endpoint, ['lock', 'pool', '--limit=17']);
    await holder.printed(/^pool/);
    const other = new Running(endpoint, ['lock', 'pool', '--limit=23']);
    expect(await other.ended).toBe(1);
    expect(other.err).toMatch(/17.*23|23.*17/);
    await holder.interrupt();
  });

  test.each([
    ['--no-wait', 'is busy'],
    ['--wait=0', 'is busy'],
    ['--wait=300ms', 'was not acquired within 0.3s'],
  ])('%s exits with 75 if the lock is busy, and leaves no key or lease', async (flag, text) => {
    const holder = new Running(endpoint, ['lock', 'door', '--wait=1ms']);
    await holder.printed(/^door/);
    const other = new Running(endpoint, ['lock', 'door', flag]);
    expect(await other.ended).toBe(75);
    expect(other.err).toContain(`Error: lock "door" ${text}`);
    expect([await keys('door'), await leases()]).toEqual([1, 1]);
    await holder.interrupt();
  });

  test.each(['90', '1m30s', '89.2s'])('--ttl=%s grants 90 seconds', async (ttl) => {
    const holder = new Running(endpoint, ['lock', 'door', `--ttl=${ttl}`]);
    await holder.printed(/^door/);
    const { out } = await tool([`--endpoints=${endpoint}`, 'lease', 'timetolive', idOf(holder.out).toString(16)]);
    expect(out).toContain('granted with TTL(90s)');
    await holder.interrupt();
  });

  test.each([
    [['lock', 'door'], 'lock lost: its key was deleted\nError: session expired\n'],
    [['elect', 'door', 'me'], 'Error: elect: session expired\n'],
  ])('%j fails when its key is deleted', async (argv, err) => {
    const holder = new Running(endpoint, argv);
    await holder.printed(/^door/);
    await tool([`--endpoints=${endpoint}`, 'del', '--prefix', 'door/']);
    expect([await holder.ended, holder.err]).toEqual([1, err]);
  });

  test('the session dies: the lock is said to be lost', async () => {
    const holder = new Running(endpoint, ['lock', 'door']);
    await holder.printed(/^door/);
    const id = int64Of(idOf(holder.out));
    await plainCall(client, 'Lease/LeaseRevoke', { ID: id });
    expect(await holder.ended).toBe(1);
    expect(holder.err).toBe('lock lost: its lease was revoked\nError: session expired\n');
  });

  test('an election: a leader, a candidate, an observer', async () => {
    const observer = new Running(endpoint, ['elect', '-l', 'chair']);
    const one = new Running(endpoint, ['elect', 'chair', 'one']);
    await one.printed(/^chair\/[0-9a-f]+\none\n$/);
    const two = new Running(endpoint, ['elect', 'chair', 'two']);
    await expect.poll(() => keys('chair'), { timeout: 10_000 }).toBe(2);
    await observer.printed(/^chair\/[0-9a-f]+\none\n$/);
    expect(await one.interrupt()).toBe(0);
    await two.printed(/^chair\/[0-9a-f]+\ntwo\n$/);
    await observer.printed(/^chair\/[0-9a-f]+\none\nchair\/[0-9a-f]+\ntwo\n$/);
    expect(await two.interrupt()).toBe(0);
    expect(await observer.interrupt()).toBe(0);
    expect(await keys('chair')).toBe(0);
  });
}

/** The lease whose key was printed. */
function idOf(printed: string): bigint {
  return BigInt(`0x${/\/([0-9a-f]+)/.exec(printed)?.[1] ?? '0'}`);
}

test('etcd cannot freeze leases nor say why one ended, and the tool says so', { tags: ['etcd'] }, async () => {
  const endpoint = await etcdEndpoint();
  const ask = (...argv: string[]) => tool([`--endpoints=${endpoint}`, ...argv]);
  expect((await ask('lease', 'freeze', '5m')).err).toMatch(
    /^Error: leases can be frozen once all members run leasehold/,
  );
  const { code, out } = await ask('why', 'deadbeef');
  expect([code, out]).toEqual([
    1,
    expect.stringMatching(/not known, as no member tells\n.* release that cannot tell\n/),
  ]);
});
