/** `client.partitions` in simulated time. Faults are in `test/sim/partitions`. */
import { afterEach, expect, test, vi } from 'vitest';
import { countTraffic } from '../../../scripts/bench/hand-offs.ts';
import { Client } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import { LeaseError } from '../../../src/client/errors.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { onHost } from '../on-host.ts';
import { simulated } from '../simulated.ts';
import { aborted, Owners } from './owners.ts';

afterEach(() => void vi.restoreAllMocks());

test('a partition passes on when its own callback has ended, whose guard is valid until then', () =>
  simulated(async ({ cluster, client, other }) => {
    const owners = new Owners();
    const flushed = [];
    const a = await owners.join(client, 'a', { count: 4 }, async (context) => {
      if (context.partition === 0) await sleep(cluster.clock, 20_000);
      const { succeeded } = await client.txn().if(context.guard).commit();
      flushed.push(`${context.signal.reason.code} ${context.held()} ${succeeded}`);
    });
    await cluster.advance('1s');
    await owners.join(other, 'b', { count: 4 });
    await cluster.advance('1s');
    expect(owners.list(4)).toEqual(['a', 'a', 'b', 'b']);
    let isClosed = false;
    void a.close().then(() => (isClosed = true));
    await cluster.advance('19s');
    expect([owners.list(4), isClosed]).toEqual([['a', 'b', 'b', 'b'], false]);
    await cluster.advance('2s');
    expect([owners.list(4), isClosed]).toEqual([['b', 'b', 'b', 'b'], true]);
    expect(flushed).toEqual(['cancelled', 'cancelled', 'closed', 'closed'].map((code) => `${code} true true`));
  }));

test.each([
  { isEarly: true, gap: '15s', hosts: 'xyz' },
  { isEarly: false, gap: '15s', hosts: 'abc' },
  { isEarly: false, gap: '6s', hosts: 'xyz' },
])('with a delay, a rolling deploy moves each partition once: %j', ({ isEarly, gap, hosts }) =>
  simulated(async ({ cluster }) => {
    const [owners, options] = [new Owners(), { count: 64, rebalanceDelay: '20s' }];
    const connect = (host) => onHost(host, () => cluster.client());
    const join = (name, host = name) => owners.join(connect(host), name, options);
    const old = [await join('a'), await join('b'), await join('c')];
    await cluster.advance('21s');
    owners.starts = 0;
    for (const [index, name] of ['x', 'y', 'z'].entries()) {
      await (isEarly ? join(name, hosts[index]) : old[index].close());
      await cluster.advance(gap);
      await (isEarly ? old[index].close() : join(name, hosts[index]));
      await cluster.advance('1s');
      expect(owners.running.size).toBe(64);
    }
    await cluster.advance('30s');
    expect([owners.starts, owners.shares]).toEqual([64, 'x'.repeat(22) + 'y'.repeat(21) + 'z'.repeat(21)]);
  }),
);

test('a deploy that stops first on new hosts, with gaps beyond the delay in all, is balanced once more', () =>
  simulated(async ({ cluster }) => {
    const owners = new Owners();
    const join = (name) =>
      owners.join(
        onHost(name, () => cluster.client()),
        name,
        { count: 60, rebalanceDelay: '20s' },
      );
    const old = await Promise.all([...'abcdef'].map(join));
    await cluster.advance('21s');
    owners.starts = 0;
    for (const [index, instance] of old.entries()) {
      await instance.close();
      await cluster.advance('15s');
      await join('uvwxyz'[index]);
      await cluster.advance('1s');
      if (index > 0) expect(owners.running.size).toBe(60);
    }
    await cluster.advance('30s');
    expect(owners.shares).toBe([...'uvwxyz'].map((name) => name.repeat(10)).join(''));
    // The last four shares have 12 partitions when they pass on.
    expect(owners.starts).toBe(10 + 10 + 4 * 12 + 10);
  }));

test.each([
  { order: 'starts first', instances: 4, waitS: 5, stepS: 10 },
  { order: 'starts first', instances: 4, waitS: 15, stepS: 1 },
  { order: 'starts first', instances: 2, waitS: 15, stepS: 1 },
  { order: 'stops first', instances: 4, waitS: 5, stepS: 10 },
])('V19: a deploy after a scale-down leaves partitions unowned for one delay in all: %j', (deploy) =>
  simulated(async ({ cluster }) => {
    const owners = new Owners();
    const join = (name) => owners.join(cluster.client(), name, { count: 24, rebalanceDelay: '20s' });
    let unownedS = 0;
    const advance = async (seconds: number): Promise<void> => {
      for (let second = 0; second < seconds; second++) {
        await cluster.advance('1s');
        if (owners.running.size < 24) unownedS++;
      }
    };
    const old = [];
    while (old.length < deploy.instances) old.push(await join('a'));
    await cluster.advance('21s');
    await old.pop().close();
    await advance(deploy.waitS);
    for (const [index, instance] of old.entries()) {
      await (deploy.order === 'starts first' ? join('xyz'[index]) : instance.close());
      await cluster.advance(100);
      await (deploy.order === 'starts first' ? instance.close() : join('xyz'[index]));
      await advance(deploy.stepS);
    }
    await advance(45);
    expect(unownedS).toBeLessThanOrEqual(20);
    expect(owners.shares).toBe(old.map((_, index) => 'xyz'[index].repeat(24 / old.length)).join(''));
  }),
);

test('each restart on its own host gets its share back, also if restarts overlap for longer than the delay', () =>
  simulated(async ({ cluster }) => {
    const owners = new Owners();
    const options = { count: 8, rebalanceDelay: '20s' };
    const join = (name) =>
      owners.join(
        onHost(name, () => cluster.client()),
        name,
        options,
      );
    const old = [await join('a'), await join('b'), await join('c'), await join('d')];
    await cluster.advance('21s');
    const before = owners.list(8);
    owners.starts = 0;
    const restarts = old.map(async (instance, index) => {
      await sleep(cluster.clock, index * 10_000);
      await instance.close();
      await sleep(cluster.clock, 15_000);
      await join('abcd'[index]);
    });
    await Promise.all(restarts);
    await cluster.advance('30s');
    expect([owners.starts, owners.list(8)]).toEqual([8, before]);
  }));

test('a replacement has the whole delay again once all partitions have been owned for that long', () =>
  simulated(async ({ cluster }) => {
    const owners = new Owners();
    const join = (name) => owners.join(cluster.client(), name, { count: 3, rebalanceDelay: '20s' });
    const old = [await join('a'), await join('b'), await join('c')];
    await cluster.advance('21s');
    owners.starts = 0;
    for (const [index, instance] of old.entries()) {
      await instance.close();
      await cluster.advance('19s');
      await join('xyz'[index]);
      await cluster.advance('21s');
    }
    expect([owners.starts, owners.shares]).toEqual([3, 'xyz']);
  }));

test('the delay does not start again when the oldest instance leaves', () =>
  simulated(async ({ cluster }) => {
    const owners = new Owners();
    const join = (name) => owners.join(cluster.client(), name, { count: 3, rebalanceDelay: '20s' });
    const [a, b] = [await join('a'), await join('b'), await join('c')];
    await cluster.advance('21s');
    await b.close();
    await cluster.advance('15s');
    await a.close();
    await cluster.advance('4s');
    expect(owners.shares).toBe('c');
    await cluster.advance('2s');
    expect(owners.shares).toBe('ccc');
  }));

test('a callback that throws or returns is reported, and restarted with a growing delay and a new token', () =>
  simulated(async ({ cluster, client }) => {
    const [runs, errors] = [[], []];
    const onError = (error, { partition }) => errors.push(`${partition}: ${error.message}`);
    await client.partitions('tenants', { count: 1, onError }, ({ token, signal }) => {
      runs.push({ token, signal, atMs: cluster.clock.monotonicMs() });
      if (runs.length === 8) return aborted(signal);
      if (runs.length > 1) throw new Error('no database');
    });
    await cluster.advance('3m');
    expect(errors).toEqual([
      '0: the callback returned, but must run until its signal aborts',
      ...Array(6).fill('0: no database'),
    ]);
    for (const [index, seconds] of [1, 2, 4, 8, 16, 30, 30].entries()) {
      const [run, next] = runs.slice(index);
      expect([run.signal.aborted, next.token > run.token]).toEqual([true, true]);
      expect(Math.abs((next.atMs - run.atMs) / 1_000 / seconds - 1)).toBeLessThan(0.55);
    }
  }));

test('errors are warnings by default and if onError throws, but an abort is no error', () =>
  simulated(async ({ cluster, client }) => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    const endings = [
      (signal) => signal.throwIfAborted(),
      (signal) => client.get('key', { signal }),
      () => AbortSignal.abort().throwIfAborted(),
      () => Promise.reject(new Error('flush failed')),
    ];
    const onError = async () => expect.unreachable('broken');
    for (const options of [{ count: 4 }, { count: 4, onError }]) {
      await using _ = await new Owners().join(client, 'a', options, (each) => endings[each.partition](each.signal));
      await cluster.advance('1s');
    }
    expect(warn.mock.calls.map(([text]) => text)).toEqual([
      'partitions "tenants", number 3: flush failed',
      expect.stringMatching(/^partitions "tenants", number 3: flush failed; onError threw .*broken/),
    ]);
  }));

test('a callback that ignores its signal keeps its partition, and is reported', () =>
  simulated(async ({ cluster, client, other }) => {
    const [owners, onError] = [new Owners(), vi.fn()];
    await owners.join(client, 'a', { count: 2, onError }, () => new Promise(() => {}));
    await cluster.advance('1s');
    await owners.join(other, 'b', { count: 2 });
    await cluster.advance('1m');
    expect(owners.shares).toBe('aa');
    expect(onError.mock.calls).toMatchObject([
      [{ message: expect.stringContaining('still running 30 s after') }, { partition: 1 }],
    ]);
  }));

test('after a pause, the signal has aborted before any timer runs, and the instance joins again', () =>
  simulated(async ({ cluster, host, client }) => {
    const [owners, onError] = [new Owners(), vi.fn()];
    await owners.join(client, 'a', { count: 1, ttl: '5s', onError });
    await cluster.advance('1s');
    const [before] = owners.running.keys();
    host.pause();
    await cluster.advance('10s');
    expect(before.signal.reason?.code).toBe('lease_lost');
    host.resume();
    await cluster.advance('1s');
    expect([...owners.running.keys()].map(({ token }) => token > before.token)).toEqual([true]);
    expect(onError.mock.calls).toMatchObject([[{ code: 'lease_lost' }, { partition: undefined }]]);
  }));

test('an unlocked partition, and those of an instance whose key is deleted, are acquired again', () =>
  simulated(async ({ cluster, client, other }) => {
    const [owners, reasons] = [new Owners(), []];
    await owners.join(client, 'a', { count: 2, onError() {} }, ({ signal }) => reasons.push(signal.reason.code));
    await cluster.advance('1s');
    await other.unlock('partitions:tenants/2/1');
    await cluster.advance('2s');
    await other.delete({ prefix: 'partitions:tenants/2/instance:' }, { withLocks: true });
    await cluster.advance('2s');
    expect([reasons, owners.starts, owners.shares]).toEqual([['not_held', 'lease_lost', 'lease_lost'], 5, 'aa']);
  }));

test('F15: another count is rejected until the last callback has ended, and then nothing is left', () =>
  simulated(async ({ cluster, client, other }) => {
    const owners = new Owners();
    const a = await owners.join(client, 'a', { count: 6 }, () => sleep(cluster.clock, 5_000));
    await cluster.advance('1s');
    const closed = a.close();
    await cluster.advance('1s');
    for (const count of [5, 64, 7]) {
      await expect(owners.join(other, 'b', { count })).rejects.toMatchObject({
        code: 'invalid_argument',
        message: expect.stringContaining(`"tenants" are in use with count 6, not ${count}; use { count: 6 }, or`),
      });
    }
    await closed;
    await (await owners.join(other, 'b', { count: 64 })).close();
    expect([await other.count({ all: true }, { withLocks: true }), await other.leases()]).toEqual([0, []]);
  }));

test('longer names and other namespaces are separate groups, and data in the way is named', () =>
  simulated(async ({ cluster, client }) => {
    const started = [];
    const join = (each, name, count) =>
      each.partitions(name, { count }, ({ signal }) => started.push(name) && aborted(signal));
    await join(client, 'a', 1);
    await join(client, 'a/1', 2);
    await join(client, 'a%2F1', 3);
    await join(cluster.client({ namespace: 'shop/' }), 'a', 4);
    await cluster.advance('1s');
    expect(started).toHaveLength(10);
    expect(await client.count({ prefix: 'shop/partitions:a/4/' }, { withLocks: true })).toBe(5);
    await client.put('partitions:b/notes', '');
    await expect(join(client, 'b', 1)).rejects.toThrow('the key "partitions:b/notes" is in the way of partitions "b"');
  }));

test('the signal and a closed client stop all callbacks without an error, and leave nothing running', () =>
  simulated(async ({ cluster, host, client, other }) => {
    const [owners, stop, onError] = [new Owners(), new AbortController(), vi.fn()];
    await owners.join(other, 'a', { count: 2, signal: stop.signal, onError });
    const b = await owners.join(client, 'b', { count: 2, onError });
    await cluster.advance('1s');
    stop.abort();
    await cluster.advance('1s');
    expect(owners.shares).toBe('bb');
    await client.close();
    await b.close();
    await cluster.advance(1);
    expect([owners.shares, host.pending, onError.mock.calls]).toEqual(['', 0, []]);
  }));

test('without a cluster, joining fails unless it was reached before, and close gives up', () =>
  simulated(async ({ cluster, host, client, timed }) => {
    const owners = new Owners();
    const a = await owners.join(client, 'a', { count: 2 });
    await cluster.advance('1s');
    host.isolate();
    expect(await timed(owners.join(host.client(), 'b', { count: 2 }))).toMatchObject({ error: { retryable: true } });
    expect(await timed(owners.join(client, 'b', { count: 2, timeout: '1s' }))).toMatchObject({
      error: { code: 'timeout' },
      ms: 1_000,
    });
    const joining = owners.join(client, 'c', { count: 2 });
    await a.close();
    await cluster.advance('1m');
    host.heal();
    await joining;
    await cluster.advance('1s');
    expect(owners.shares).toBe('cc');
  }));

test('V19: an instance whose only member is short of disk space gives up its share, and returns', async () => {
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  let members = [];
  await using cluster = await TestCluster.start({ look: (all) => (members = all) });
  const sick = members[(cluster.leader + 1) % 3];
  const setFreeMib = (mib) =>
    sick.enqueue(sick.boot, { type: 'diskSpace', freeBytes: mib * 2 ** 20, reserveBytes: 64 * 2 ** 20 });
  const [owners, options] = [new Owners(), { count: 4, ttl: '5s' }];
  await cluster.until(owners.join(cluster.client({ endpoints: [sick.plan.endpoint] }), 'a', options));
  await cluster.until(owners.join(cluster.client(), 'b', options));
  await cluster.advance('1s');
  setFreeMib(40);
  await cluster.advance('25s');
  expect(owners.shares).toBe('bbbb');
  setFreeMib(1_000);
  await cluster.advance('10s');
  expect(owners.shares).toBe('aabb');
});

test('under a space alarm, owners keep their partitions, and those of a departed one pass on afterwards', async () => {
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  let members = [];
  await using cluster = await TestCluster.start({ members: 1, look: (all) => (members = all) });
  const [member] = members;
  const setAlarm = (action) => {
    const command = { type: 'alarm', action, member: member.node.raft.leader, kind: 'noSpace' };
    member.enqueue(member.boot, { type: 'propose', command, timeoutMs: 5_000, reply() {} });
  };
  const owners = new Owners();
  await cluster.until(owners.join(cluster.client(), 'a', { count: 4 }));
  const b = await cluster.until(owners.join(cluster.client(), 'b', { count: 4 }));
  await cluster.advance('1s');
  setAlarm('activate');
  await cluster.until(b.close());
  await cluster.advance('1m');
  expect(owners.shares).toBe('aa');
  setAlarm('deactivate');
  await cluster.advance('5s');
  expect([owners.shares, owners.starts]).toEqual(['aaaa', 4 + 2 + 2]);
});

test('a join costs at most three calls for each partition that moves, however many instances there are', () =>
  simulated(async ({ cluster, host }) => {
    const [owners, traffic] = [new Owners(), { calls: 0, watches: 0, events: 0 }];
    const options = { endpoints: cluster.endpoints, clock: host.clock, connect: countTraffic(host.connect, traffic) };
    await using clients = new AsyncDisposableStack();
    const join = () => owners.join(clients.use(new Client(options)), 'a', { count: 63 });
    await Promise.all(Array.from({ length: 20 }, join));
    await cluster.advance('16s');
    [owners.starts, traffic.calls] = [0, 0];
    await join();
    await cluster.advance('1s');
    expect(owners.starts).toBe(3);
    // A grant, the key, the list of instances and the plan, and the answers of eight instances.
    expect(traffic.calls).toBeLessThanOrEqual(4 + 8 + 3 * 3);
    traffic.calls = 0;
    await cluster.advance('10s');
    expect(traffic.calls).toBe(2 * 21);
  }));

test.each([
  [
    ['tenants', {}, () => {}],
    "count is missing, but must be an integer from 1 to 16384. Usage: await client.partitions('",
  ],
  [['tenants', { count: 1.5 }, () => {}], 'count is 1.5, but must be an integer'],
  [['tenants', { count: 16_385 }, () => {}], 'count is 16385, but must be an integer'],
  [['tenants', { count: '64' }, () => {}], 'the option count must be a number, such as 64; it is a string. Usage:'],
  [['tenants', 64, () => {}], 'argument 2 is a number, but the options must be an object. Usage:'],
  [['tenants', { count: 4 }], 'argument 3 is missing, but callback must be a function. Usage:'],
  [
    ['tenants', { count: 4, delay: '1s' }, () => {}],
    'no option delay. Usage: await client.partitions(group, { count, reb',
  ],
  [['tenants', { count: 4, rebalanceDelay: '20' }, () => {}], 'rebalanceDelay "20" is not a duration'],
  [['tenants', { count: 4, ttl: 0 }, () => {}], 'ttl 0 is not positive'],
  [['', { count: 4 }, () => {}], 'must not be empty. Usage:'],
])('wrong arguments are rejected at once: %j', (args, message) =>
  simulated(async ({ client, timed }) => {
    expect(await timed(client.partitions(...args))).toMatchObject({
      error: { code: 'invalid_argument', message: expect.stringContaining(message) },
      ms: 0,
    });
  }),
);

test('V19: a callback that hangs after it has lost its partition does not leave that without an owner', () =>
  simulated(async ({ cluster, host, client }) => {
    const tokens = [];
    const work = ({ token, signal }) => (tokens.push(token) === 1 ? new Promise(() => {}) : aborted(signal));
    await client.partitions('tenants', { count: 1, ttl: '5s', onError() {} }, work);
    await cluster.advance('1s');
    host.isolate();
    await cluster.advance('10s');
    host.heal();
    await cluster.advance('10s');
    expect(tokens).toHaveLength(2);
  }));

test('an instance whose calls time out because its event loop is blocked again and again keeps its share', () =>
  simulated(async ({ cluster, host, client }) => {
    const [owners, onError] = [new Owners(), vi.fn()];
    await owners.join(client, 'a', { count: 1, ttl: '60s', onError });
    await cluster.advance('1s');
    // Each pause begins while a request is in flight, and the timers run first after it.
    const { call } = client.clientContext.calls;
    vi.spyOn(client.clientContext.calls, 'call').mockImplementation(async function (name, ...rest) {
      if (name !== 'range') return await call.call(this, name, ...rest);
      host.pause();
      cluster.clock.after(6_000, () => host.resume());
      await sleep(host.clock, 5_000);
      throw new LeaseError('timeout', 'no response in time', { retryable: true });
    });
    await cluster.advance('2m');
    expect([owners.starts, owners.shares, onError.mock.calls]).toEqual([1, 'a', []]);
    vi.restoreAllMocks();
    await cluster.advance('7s');
  }));

test('a callback can close its own group', () =>
  simulated(async ({ cluster, client, other }) => {
    let isClosed = false;
    const group = await client.partitions('tenants', { count: 2 }, async ({ partition, signal }) => {
      if (partition === 1) return await aborted(signal);
      await sleep(cluster.clock, 1_000);
      await group.close();
      isClosed = true;
    });
    await cluster.advance('2s');
    expect([isClosed, await other.count({ all: true }, { withLocks: true })]).toEqual([true, 0]);
  }));

test('with a signal, it waits for a cluster that has yet to start, as a lock does', () =>
  simulated(async ({ cluster }) => {
    const [host, owners] = [cluster.process(), new Owners()];
    host.isolate();
    const joined = owners.join(host.client(), 'a', { count: 1, signal: new AbortController().signal });
    cluster.clock.after(30_000, () => host.heal());
    await expect(joined).resolves.toBeDefined();
  }));
