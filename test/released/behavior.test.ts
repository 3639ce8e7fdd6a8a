/**
 * Uses that a release's own tests do not cover. Each runs with the last two releases and with this tree, and must give
 * the result of every release in which it succeeded.
 * @module-tag slow
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { findHelm } from '../../scripts/chart.ts';
import { root } from '../../scripts/steps.ts';
import { encode } from '../../src/client/wire/codec.ts';
import { buildBeforeAll, historyMissing, releaseProgram } from '../support/build-release.ts';
import { oldReleases } from '../support/old-releases.ts';

const releases = oldReleases.slice(-2);
const helm = findHelm();
let cluster: ProcessCluster;
let clientCount = 0;

buildBeforeAll(releases);
beforeAll(async () => {
  cluster = await ProcessCluster.start({ members: 1, proxied: false });
  await cluster.ready();
});
afterAll(() => cluster.stop());
beforeEach(({ skip }) => {
  if (historyMissing !== undefined) skip(historyMissing);
});

/** What a program gets from the package in `home`. Each client has keys of its own. */
function loadPackage(home) {
  const load = createRequire(join(home, 'package.json'));
  return {
    home,
    codec: load('leasehold/client/msgpack').msgpack(),
    client(options = {}) {
      const { Client } = load('leasehold/client');
      const client = new Client({ endpoints: cluster.endpoints, namespace: `${clientCount++}/`, ...options });
      onTestFinished(() => client.close());
      return client;
    },
  };
}

async function expectReleasedResult(use) {
  const outcomes = await Promise.allSettled(
    releases.map(async (release) => use(loadPackage(join(dirname(releaseProgram(release)), '../..')))),
  );
  const results = outcomes.filter(({ status }) => status === 'fulfilled');
  expect(results, `no release supports this: ${outcomes[0].reason}`).not.toEqual([]);
  const current = await use(loadPackage(root));
  for (const { value } of results) expect(current).toEqual(value);
}

const putAndGet = async (client, options = undefined) => {
  await client.put('k', 'v');
  return (await client.get('k', options)).text;
};

test.each([
  ...['', false, 0].flatMap((falsy) => [
    [`${JSON.stringify(falsy)} as auth`, ({ client }) => putAndGet(client({ auth: falsy }))],
    [`${JSON.stringify(falsy)} as the options`, ({ client }) => putAndGet(client(), falsy)],
    [`${JSON.stringify(falsy)} as the codec`, ({ client }) => putAndGet(client(), { codec: falsy })],
    [`${JSON.stringify(falsy)} as a lock's options`, ({ client }) => client().lock('a', falsy, () => 'ran')],
  ]),
  ['options with a decode method', ({ client }) => putAndGet(client(), { timeout: '20s', decode() {} })],
  ['a URL as endpoint', ({ client }) => putAndGet(client({ endpoints: [new URL(`http://${cluster.endpoints[0]}`)] }))],
  [
    "the order 'asc'",
    async ({ client }) => {
      const kv = client();
      await Promise.all([kv.put('a', '2'), kv.put('b', '1')]);
      return (await kv.list({ all: true }, { sort: { by: 'value', order: 'asc' } })).items.map(({ text }) => text);
    },
  ],
  [
    'a Kratos instance without addr, in a service named by a number',
    async ({ client }) => {
      const registry = client().registry({ format: 'kratos' });
      await registry.register(7, { id: 'a', endpoints: ['grpc://a:1'] });
      return (await registry.instances(7)).map(({ key, addr }) => [key, addr]);
    },
  ],
])('the library accepts %s', (_, use) => expectReleasedResult(use));

test.each([
  ['a text that is cut within an emoji', `${'x'.repeat(99)}\u{1F600}`.slice(0, 100)],
  ['a function', () => 1],
  ['an error with a cause', new TypeError('outer', { cause: new Error('inner') })],
  ['a regular expression', /a/g],
  ['an Int8Array', Int8Array.of(1, -2)],
  ['a promise', Promise.resolve()],
  ['a Map with other keys than strings', new Map([true, null, 1, '1'].map((key, index) => [key, index]))],
  ['the key __proto__', JSON.parse('{"__proto__":1}')],
])('the msgpack codec stores %s', (_, value) =>
  expectReleasedResult(({ codec }) => Buffer.from(codec.encode({ id: 1, value })).toString('hex')),
);

test("the revoke of another client's lease survives a dropped connection", () =>
  expectReleasedResult(async ({ client }) => {
    const worker = client();
    const { id } = await worker.grant('10m');
    const request = Buffer.from(encode('LeaseRevokeRequest', { ID: id }));
    let hasDropped = false;
    const proxy = createServer((near) => {
      const far = connect(Number(cluster.endpoints[0].split(':').at(-1)), '127.0.0.1');
      const end = () => void [near.destroy(), far.destroy()];
      for (const socket of [near, far]) socket.on('error', end).on('close', end);
      far.pipe(near);
      near.on('data', (data) => {
        if (hasDropped || !data.includes(request)) return far.write(data);
        hasDropped = true;
        end();
      });
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void proxy.close());
    await once(proxy, 'listening');
    await client({ endpoints: [`127.0.0.1:${proxy.address().port}`] }).revoke(id);
    expect(hasDropped).toBe(true);
    return (await worker.timeToLive(id)).ttl;
  }));

test.for([[], ['quotaBytes=-1'], ['members=5', 'existing=true']])(
  'the chart renders %j without requiring nodes',
  (values, { skip }) => {
    if (helm === undefined) skip('there is no helm; `npm run chart` builds one');
    return expectReleasedResult(({ home }) => {
      const args = ['template', join(home, 'cluster/helm/leasehold'), ...values.map((each) => `--set=${each}`)];
      const text = execFileSync(helm, args, { encoding: 'utf8', stdio: 'pipe' });
      expect(text).not.toMatch(/requiredDuringScheduling|DoNotSchedule/);
      return text.match(/replicas: \d+|QUOTA_BACKEND_BYTES\s+value: .*/g);
    });
  },
);
