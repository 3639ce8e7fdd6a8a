/** Calls from plain JavaScript whose arguments are misplaced or of the wrong kind. */
import { expect, test } from 'vitest';
import { Client, json, registerGrpcResolver } from '../../src/client/client.ts';
import { TestCluster } from '../../src/testing/test-cluster.ts';
import { simulated } from './simulated.ts';

const work = () => 'ran';
const controller = new AbortController();

const mistakes = [
  [(c) => c.lock('a', 5000, {}, work), /argument 2 is a number.*client\.lock\(names, \{.*\}\?, callback\?\)/],
  [(c) => c.lock('a', work, { timeout: 1 }), /argument 2 is a function.*client\.lock\(/],
  [(c) => c.tryLock('a', 60_000, work), /client\.tryLock\(/],
  [(c) => c.readLock('a', Promise.resolve()), /argument 2 is a promise/],
  [(c) => c.lock('a', {}, 'ran'), /callback must be a function/],
  [(c) => c.lock('a', {}, undefined, work), /argument 4 is a function/],
  [(c) => c.lock('a', controller.signal), /argument 2 is an AbortSignal/],
  [(c) => c.lock('a', { signal: controller }), /controller\.signal/],
  [(c) => c.lock('a', { session: Promise.resolve() }), /await client\.session\(\)/],
  [(c) => c.readLock(['a', 'b']), /argument 1 is an array/],
  ...[[], ['a', 1], ['a', ''], [['a']]].map((names) => [(c) => c.lock(names, work), /client\.lock\(\['account/]),
  [(c) => c.lock('a', 'b', work), /argument 2 is a string.*client\.lock\(names/],
  [(c) => c.lock('a', { maxHold: 0 }, work), /maxHold: '5m'/],
  [(c) => c.lock('a', { maxHold: '5 months' }, work), /maxHold "5 months" is not a duration/],
  [(c) => c.once('a', work), /argument 2 is a function.*client\.once\(job, \{ cron/],
  [(c) => c.once('a', '1h', work), /argument 2 is a string.*client\.once\(/],
  [(c) => c.once('a', { every: '1h' }), /argument 3 is missing/],
  [(c) => c.once('', { every: '1h' }, work), /must not be empty/],
  [(c) => c.once('a', { period: '1h' }, work), /no option period.*\{ cron, timeZone, every, occurrence/],
  [(c) => c.once('a', {}, work), /one of cron, every and occurrence.*\{ every: '1h' \}/],
  [(c) => c.once('a', { every: 3_600 }, work), /needs a unit; write '3600s'/],
  [(c) => c.once('a', { every: '3600' }, work), /needs a unit; write '3600s'/],
  [(c) => c.delete({ from: 'a', end: 'b' }), /a range has no field end.*\{ from, to \}/],
  [(c) => c.delete({ prefix: 'a', limit: 1 }), /a range has no field limit/],
  [(c) => c.unlock('a', 0n), /client\.unlock\(name, \{ token/],
  [() => new Client({ endpoints: ['127.0.0.1:1'], auth: { username: 'a' } }), /no option username.*\{ user, password/],
  [() => new Client({ endpoints: ['127.0.0.1:1'], tls: { caa: '' } }), /no option caa.*\{ ca, cert/],
  [(c) => c.list('a/', { prefix: true }), /no option prefix; a range is written/],
  [(c) => c.lock('a', { retryCount: 0 }, work), /no option retryCount; a lock waits/],
  [(c) => c.put('a', 'v', { tll: '5s' }), /no option tll.*client\.put\(/],
  [() => new Client({ endpoints: ['127.0.0.1:1'], hosts: [] }), /no option hosts/],
  [() => new Client({ endpoints: ['127.0.0.1:1'], auth: { token: 'secret\n' } }), /^(?!.*secret).*line break/],
  [(c) => c.once('a', { every: '1h', occurrence: 'x' }, work), /one of cron, every and occurrence/],
  [(c) => c.once('a', { every: '0 * * * *' }, work), /not a duration.*use cron/],
  [(c) => c.once('a', { every: '0s' }, work), /at least 1 ms/],
  [(c) => c.once('a', { occurrence: new Date() }, work), /occurrence must be a string/],
  [(c) => c.once('a', { occurrence: 'x'.repeat(101) }, work), /1 to 100 characters/],
  [(c) => c.once('a', { every: '1h', retry: 3 }, work), /retry must be true or false/],
  [(c) => c.unlock('a', 7n), /client\.unlock\(name, \{ token/],
  [(c) => c.unlock('a', { token: undefined }), /omit it to release every holder/],
  [(c) => c.semaphore('a', 3, work), /\{ limit/],
  [(c) => c.session('60s'), /client\.session\(\{ ttl/],
  [(c) => c.lease(10), /client\.lease\(\{ ttl/],
  [(c) => c.claim('a', 'b'), /argument 3 is missing/],
  [(c) => c.get({ prefix: 'a' }), /key must be a string/],
  [(c) => c.get('a', json()), /argument 2 is a codec/],
  [(c) => c.get('a', { codec: json }), /such as json\(\)/],
  [(c) => c.put({ prefix: 'a' }, 'v'), /key must be a string/],
  [(c) => c.put('a', { n: 1 }), /unless there is a codec/],
  [(c) => c.put('a', 'v', 7n), /client\.put\(key, value, \{ codec, lease/],
  [(c) => c.list('a', { sort: { by: 'key', order: 'desc' } }), /'descending'/],
  [(c) => c.list('a', { sort: { by: 'key', order: 'asc' } }), /'ascending'.*client\.list\(/],
  [(c) => c.get('a', { codec: false }), /codec must be.*it is a boolean/],
  [(c) => c.watch('a', { only: 'del' }), /it is 'del'/],
  [() => new Client({ endpoints: [new URL('http://127.0.0.1:1')] }), /it is an array that holds an object/],
  [(c) => c.get('a', { timeout: null }), /timeout must be.*it is null/],
  [(c) => Promise.all(['a', 'b'].map(c.count, c)), /argument 2 is a number.*client\.count\(/],
  [(c) => c.view('a', { codec: json() }), /client\.view\(range, codec\?/],
  [(c) => c.watch('a', work), /for await \(const event of client\.watch/],
  ...['PUT', 'del', ''].map((only) => [(c) => c.watch('a', { only }), /'put' or 'delete'/]),
  [(c) => c.scanLocks('a/'), /scanLocks\(\{ prefix/],
  [(c) => c.election('a').campaign('me', work), /for await \(const term of/],
  [(c) => c.registry().register('svc', 'host:80'), /\{ addr: 'host:80' \}/],
  ...['grpc-naming', 'go-zero', 'kratos'].map((format) => [
    (c) => c.registry({ format }).register('svc', { address: 'host:80' }),
    /\{ addr: 'host:80' \}/,
  ]),
  [(c) => c.registry({ format: 'kratos' }).register('svc', { endpoints: ['grpc://a:1'] }), /\{ addr: 'host:80' \}/],
  [(c) => c.registry().instances(7), /service must be a string/],
  [(c) => c.registry().watch('svc', { troubled: work }), /no option troubled.*registry\.watch\(.*onError/],
  [(c) => c.put('a', 'v', { lease: false }), /a lease or its ID/],
  [
    (c) =>
      c.txn().else(
        (t) => t.get('a'),
        (t) => t.get('b'),
      ),
    /a single function/,
  ],
  [(c) => c.lock('a', { signal: null }), /signal must be.*it is null/],
  [(c) => c.txn(work), /client\.txn\(\)\.if/],
  [(c) => c.txn().if(false), /txn\.if\(/],
  [(c) => c.txn().if((k) => k.key('a').version === 0), /txn\.if\(/],
  [(c) => c.txn().then(async (t) => t.put('a', 'v')), /not async/],
  [(c) => c.txn().else((t) => void t.put('a', 'v')), /returns operations/],
  [() => new Client('127.0.0.1:1'), /new Client\(\{ endpoints/],
  [() => new Client({ endpoints: '127.0.0.1:1' }), /must be an array of strings/],
  [() => new Client({ endpoints: ['127.0.0.1:1'], auth: 'root:secret' }), /^(?!.*secret).*\{ user, password \}/],
  [() => new Client({ endpoints: [new URL('http://127.0.0.1:1')] }), /must be an array of strings/],
  [() => new Client({ endpoints: ['127.0.0.1:1'], auth: '' }), /auth must be \{ user, password \}/],
  [(c) => registerGrpcResolver(c, 'scheme'), /registerGrpcResolver\(client, \{ scheme/],
  [() => TestCluster.start(5), /\{ members/],
];

test('a mistake fails with the right call, and changes nothing', () =>
  simulated(async ({ client }) => {
    for (const [call, message] of mistakes) {
      const error = await (async () => call(client))().catch((each) => each);
      expect.soft(`${error?.code}: ${error?.message}`, String(call)).toMatch(message);
      expect.soft(error?.code, String(call)).toBe('invalid_argument');
    }
    expect([(await client.list({ all: true })).revision, await client.leases()]).toEqual([1n, []]);
  }));

test('every method of the client checks its arguments, and those that return a promise reject', () =>
  simulated(async ({ client }) => {
    const names = [Client.prototype, Object.getPrototypeOf(Client.prototype)].flatMap(Object.getOwnPropertyNames);
    const synchronous = ['scan', 'txn', 'watch', 'scanLocks', 'election', 'registry', 'keepAlive', 'scanLeases', 'job'];
    for (const name of names.filter((each) => !['constructor', 'close', 'leaseParts'].includes(each))) {
      if (synchronous.includes(name)) expect(() => client[name](work)).toThrow(`client.${name}(`);
      else await expect(client[name](work)).rejects.toThrow(`client.${name}(`);
    }
  }));

test('unusual calls that the types allow keep working', () =>
  simulated(async ({ client }) => {
    const lease = await client.lease({ ttl: '10s', label: undefined });
    await client.put('a', null, { codec: json(), lease });
    await lease.put('b', 1, json(), controller);
    await expect(client.put('a', 'v', lease)).rejects.toThrow('a lease or session was passed as the options');
    await expect(client.lock('a', await client.session())).rejects.toThrow('was passed as the options');
    for (const options of [undefined, controller, lease, { timeout: '1s', ttl: undefined }]) {
      expect((await client.get('a', options)).text).toBe('null');
    }
    expect(await client.lock('job', null, work)).toBe('ran');
    const view = await client.view({ all: true }, undefined, {});
    expect(['a', 'c'].map(view.has, view)).toEqual([true, false]);
    await (await client.lock('job')).release('SIGTERM', 15);
    await (await client.session()).close('SIGTERM', 15);
  }));

test('a falsy value for an optional parameter counts as omitted', () =>
  simulated(async ({ client }) => {
    for (const falsy of [false, '', 0]) {
      await client.put('a', 'v', falsy);
      expect((await client.get('a', falsy)).value).toEqual(Buffer.from('v'));
      expect(await client.lock('job', falsy, work)).toBe('ran');
      expect(await client.lock('job', work, falsy)).toBe('ran');
      await (await client.lock('job', {}, falsy)).release();
      await (await client.session(falsy)).close();
    }
  }));

test('text that begins with a byte order mark comes back as it was put, and JSON may begin with one', () =>
  simulated(async ({ client }) => {
    await client.put('\ufeffkey', '\ufeff1');
    const found = await client.get('\ufeffkey', { codec: json() });
    expect([found.keyText, found.text, found.value, found.json()]).toEqual(['\ufeffkey', '\ufeff1', 1, 1]);
  }));
