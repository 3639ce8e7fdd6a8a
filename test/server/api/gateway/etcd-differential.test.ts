/**
 * Sends the same HTTP requests to etcd 3.7 and to leasehold. Status, headers and body must match, except for ids,
 * terms, times, the error fields for older clients, and the known differences (docs/reference/etcd-differences.md). Set
 * SEED and DIFF_COUNT to vary the run.
 * @module-tag slow
 */
import { Agent } from 'node:http';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { referenceEtcd } from '../../../support/etcd-programs.ts';
import { RealEtcd } from '../../../support/real-etcd.ts';
import { Fixture } from '../wire-client.ts';
import { base64, type HttpOptions, HttpStream, httpRequest } from './http-client.ts';
import { mutateText } from './random-json.ts';

const seed = Number(process.env['SEED'] ?? 20_261_125);
const count = Number(process.env['DIFF_COUNT'] ?? 1_500);

let fixture: Fixture;
let etcd: RealEtcd;
const agent = new Agent({ keepAlive: true });
beforeAll(async () => {
  fixture = await Fixture.start();
  if (referenceEtcd !== undefined) etcd = await RealEtcd.start();
});
afterAll(async () => {
  agent.destroy();
  await fixture.stop();
  etcd?.stop();
  expect(fixture.bugs).toEqual([]);
});

/** Returns the normalized response, or 'dropped' if the connection broke. */
async function fetchNormalized(
  port: number,
  path: string,
  body: string | Buffer,
  options: HttpOptions,
): Promise<unknown> {
  const response = await httpRequest(port, path, body, { agent, ...options }).catch(() => undefined);
  if (response === undefined) return 'dropped';
  const { date: _date, connection: _connection, 'keep-alive': _keepAlive, ...headers } = response.headers;
  // Go chunks responses over two kilobytes, where leasehold sends a Content-Length.
  const { 'content-length': _length, 'transfer-encoding': _encoding, ...rest } = headers;
  return { status: response.status, headers: rest, body: normalize(response.body) };
}

/** Masks ids, terms and remaining TTLs, sorts unordered lists, and removes the error fields for older clients. */
function normalize(body: string): string {
  return normalizeWhitespace(body)
    .replace(/"(cluster_id|member_id|raft_term)":"\d+"/g, '"$1":"*"')
    .replace(/("TTL":")\d+(","grantedTTL")/g, '$1*$2')
    .replace(/^{"error":("(?:[^"\\]|\\.)*"),"message":\1,"code":(\d+)}$/, '{"code":$2,"message":$1}')
    .replace(/"grpc_code":(\d+),"http_code":\d+,("message":.*),"http_status":"[^"]*","code":\d+}/g, '"code":$1,$2}')
    .replace(/"(leases|keys)":\[([^\]]*)\]/g, (_, name: string, list: string) => `"${name}":${list.split(',').sort()}`);
}

/** Go's protobuf library varies its whitespace by a hash of the binary, so it differs between builds of etcd. */
function normalizeWhitespace(body: string): string {
  return body
    .replace(/("(?:[^"\\]|\\.)*")|, /g, (_, text?: string) => text ?? ',')
    .replaceAll('proto:\u00a0', 'proto: ');
}

const hasEmptyBody = (response: unknown): boolean => JSON.stringify(response).includes('"body":""');

/** Errors for input that etcd 3.4, etcd 3.5 and leasehold accept, but later etcd versions reject. */
const acceptedByOlder = /duplicate field|is already set|invalid value for (bytes|int64|uint64) field \w+: (\[|\\+")/;

async function compare(path: string, body: string | Buffer, options: HttpOptions = {}, where = ''): Promise<void> {
  // With `keys_only` etcd leaves the lease out too.
  const isKeysOnly = /keys_?only":true/i.test(body.toString());
  const [theirs, ours] = await Promise.all(
    [etcd.port, fixture.port].map(async (port) => {
      const response = await fetchNormalized(port, path, body, options);
      return isKeysOnly ? JSON.parse(JSON.stringify(response).replace(/,\\"lease\\":\\"-?\d+\\"/g, '')) : response;
    }),
  );
  if (acceptedByOlder.test(JSON.stringify(theirs)) && JSON.stringify(ours).includes('"status":200')) return;
  // If the first value of a stream is invalid, etcd sends an empty body and leasehold sends the error.
  if (path.endsWith('/keepalive') && hasEmptyBody(theirs) && !hasEmptyBody(ours)) return;
  expect(ours, `${where} ${path} ${body.toString()} ${JSON.stringify(options)}`).toEqual(theirs);
}

const a = '"key":"YQ=="';
const handPicked: readonly [string, string | Buffer, HttpOptions?][] = [
  ...['', '  ', '[]', '"x"', '5', '5x', '-', 'true', 'tru', '{', '{"key"', '{}{}', `{${a}} trailing`, `{${a},}`].map(
    (body): [string, string] => ['/v3/kv/range', body],
  ),
  ...[
    '"key":null',
    '"key":5',
    '"key":"Y?=="',
    '"key":"é"',
    `${a},"limit":1.5`,
    `${a},"limit":"1.5"`,
    `${a},"limit":1e2`,
    `${a},"limit":""`,
    `${a},"limit":9223372036854775808`,
    `${a},"limit":-9223372036854775808`,
    `${a},"limit":{}`,
    `${a},"serializable":1`,
    `${a},"sort_order":"ascend"`,
    `${a},"sort_order":"1"`,
    `${a},"sort_order":true`,
    `${a},"sort_order":"ASCEND","sortTarget":4`,
    `${a},"sort_order":"NOPE","sortOrder":"DESCEND"`,
    `${a},"nope":{"a":[1,{}]},"Limit":"x"`,
    `${a},"revision":"-1"`,
    `${a},"revision":"1000"`,
  ].map((members): [string, string] => ['/v3/kv/range', `{${members}}`]),
  ['/v3/kv/put', `{${a},"value":"Yg=="}`],
  ['/v3/kv/put', `{${a},"value":"PD4m","prev_kv":true}`],
  ['/v3/kv/put', `{${a},"ignoreValue":true,"prevKv":true}`],
  ['/v3/kv/put', '{"key":"eg==","ignore_lease":true}'],
  ['/v3/kv/put', `{${a},"lease":"999"}`],
  ['/v3/kv/range', '{"key":"AA==","rangeEnd":"AA=="}'],
  ['/v3/kv/txn', '{"compare":{"a":1}}'],
  ['/v3/kv/txn', '{"success":[{}]}'],
  ['/v3/kv/txn', '{"success":[{"request_put":null}]}'],
  ['/v3/kv/txn', '{"success":[5]}'],
  ['/v3/kv/txn', `{"compare":[{"target":"VALUE","value":null,${a}}]}`],
  [
    '/v3/kv/txn',
    `{"compare":[{"target":"MOD","result":"GREATER","mod_revision":1,${a}}],"success":[{"requestRange":{${a}}},{"request_delete_range":{${a},"prev_kv":true}}]}`,
  ],
  ['/v3/kv/txn', `{"compare":[{"target":"CREATE","create_revision":"0",${a}}],"failure":[{"request_put":{${a}}}]}`],
  ['/v3/kv/txn', `${'{"success":['.repeat(6_000)}`],
  ['/v3/kv/deleterange', '{"key":"AA==","range_end":"AA==","prev_kv":true}'],
  ['/v3/lease/grant', '{"TTL":9007199254740993,"ID":5}'],
  ['/v3/lease/grant', '{"TTL":500,"ID":9007199254740993}'],
  ['/v3/lease/grant', '{"TTL":"500","ID":"9007199254740993"}'],
  ['/v3/kv/put', '{"key":"bA==","lease":9007199254740993}'],
  ['/v3/lease/timetolive', '{"ID":9007199254740993,"keys":true}'],
  ['/v3/kv/lease/timetolive', '{"ID":"77"}'],
  ['/v3/lease/leases', ''],
  ['/v3/kv/lease/leases', '{}'],
  ['/v3/lease/keepalive', '{"ID":9007199254740993}{"ID":1}\n{"ID":"9007199254740993"}'],
  ...['{}', '{"ID":1}garbage', '{"ID":1}{"ID":'].map((body): [string, string] => ['/v3/lease/keepalive', body]),
  ['/v3/kv/lease/revoke', '{"ID":"9007199254740993"}'],
  ['/v3/lease/revoke', '{"ID":"9007199254740993"}'],
  ['/v3/maintenance/transfer-leadership', '{"targetID":"5"}'],
  ...[
    '/v3/',
    '/v3/nope',
    '/v3/kv',
    '/v3/kv/range/',
    '/v3/kv/range:x',
    '/v3/kv/:x',
    '/v3/v3/kv/range',
    '/v3beta',
    '/v3beta/nope',
    '/v3alpha/kv/range',
    '/nope',
  ].map((path): [string, string] => [path, '{}']),
  ['/v3beta/kv/range', `{${a}}`],
  ['/v3/kv%2Frange?limit=x', `{${a}}`],
  ...['GET', 'HEAD', 'PUT', 'DELETE', 'PATCH', 'OPTIONS'].flatMap((method): [string, string, HttpOptions][] => [
    ['/v3/kv/range', '', { method }],
    ['/v3/nope', '', { method }],
  ]),
  ...['5', '5x', '', '-1S', '1n', '10S'].map((timeout): [string, string, HttpOptions] => [
    '/v3/kv/range',
    `{${a}}`,
    { headers: { 'grpc-timeout': timeout } },
  ]),
  ...[
    { 'content-type': 'text/plain' },
    { accept: 'text/html' },
    { 'grpc-metadata-hasleader': 'true' },
    { origin: 'http://x' },
    { expect: '100-continue' },
  ].map((headers): [string, string, HttpOptions] => ['/v3/kv/range', `{${a}}`, { headers }]),
  ['/v3/kv/put', `{${a},"value":"${'A'.repeat(2_200_000)}"}`],
  ['/v3/kv/put', `{${a},"value":"${'A'.repeat(4_000_000)}"}`],
];

test(`${handPicked.length} hand-picked requests`, { tags: ['etcd'], timeout: 120_000 }, async () => {
  for (const [path, body, options] of handPicked) await compare(path, body, options);
});

test(`${count} random requests, a third of them mutated`, { tags: ['etcd'], timeout: 240_000 }, async () => {
  const random = new Prng(seed, 'gateway');
  for (let i = 0; i < count; i++) {
    const mutated = random.chance(0.33);
    const [path, json] = randomCall(random, mutated);
    await compare(path, mutated ? mutateText(json, random) : json, {}, `seed ${seed}, request ${i}:`);
  }
});

test('watches produce the same lines for the same writes', { tags: ['etcd'] }, async () => {
  const requests = [
    '{"create_request":{"key":"dw==","range_end":"eA==","watch_id":7}}{"create_request":{"key":"dw==","watch_id":"7"}}',
    '{"create_request":{"key":"dw==","prev_kv":true,"filters":["NOPUT"]}}',
    '{"create_request":{"key":"dw==","range_end":"dw=="}} {"cancel_request":{"watch_id":0}}',
    '{"createRequest":{"key":"dw==","filters":[1,0]}} nonsense',
  ];
  const open = (port: number) => requests.map((body) => HttpStream.post(port, '/v3/watch', body));
  const [theirs, ours] = [open(etcd.port), open(fixture.port)];
  const initialChunks = [2, 1, 1, 1];
  for (const streams of [theirs, ours]) {
    await Promise.all(streams.map((stream, i) => stream.waitForChunks(initialChunks[i] ?? 0)));
  }
  for (const [path, body] of [
    ['/v3/kv/put', '{"key":"dw==","value":"MQ=="}'],
    ['/v3/kv/put', '{"key":"d3g=","value":"Mg=="}'],
    ['/v3/kv/txn', '{"success":[{"request_put":{"key":"dw=="}},{"request_put":{"key":"d3k="}}]}'],
    ['/v3/kv/deleterange', '{"key":"dw==","range_end":"eA=="}'],
  ] as const) {
    await compare(path, body);
  }
  const events = [2 + 4, 1 + 1, 1, 1];
  for (const [i, total] of events.entries()) {
    // etcd also sends one chunk per small message. It uses two for large ones.
    const [expected, actual] = await Promise.all([theirs[i]?.waitForChunks(total), ours[i]?.waitForChunks(total)]);
    expect(actual?.map(normalize), requests[i]).toEqual(expected?.map(normalize));
  }
  for (const stream of [...theirs, ...ours]) stream.destroy();
});

const keys = ['a', 'b', 'a\xff', 'k/1', 'k/2'];
const ends = ['', '', '\0', 'b', 'l', 'z'];

/** With `readOnly`, the request changes nothing however it is mutated. */
function randomCall(random: Prng, readOnly: boolean): [string, string] {
  const id = () => random.pick([7, 8, '9', '99', -1]);
  const reads: readonly (() => [string, object])[] = [
    () => ['kv/range', range(random)],
    () => ['lease/timetolive', { ID: id(), keys: random.chance(0.7) }],
    () => ['lease/keepalive', { ID: id() }],
    () => ['kv/lease/leases', {}],
  ];
  const writes: readonly (() => [string, object])[] = [
    () => ['kv/put', put(random)],
    () => ['kv/put', put(random)],
    () => ['kv/deleterange', remove(random)],
    () => ['kv/txn', txn(random)],
    () => ['kv/txn', txn(random)],
    () => ['lease/grant', { ID: id(), TTL: random.pick([500, '600']) }],
    () => ['lease/revoke', { ID: id() }],
  ];
  const [path, body] = random.pick(readOnly ? reads : [...reads, ...writes])();
  return [`/v3/${path}`, JSON.stringify(body)];
}

/** A name in one of its two spellings. */
const randomSpelling = (random: Prng, name: string): string =>
  random.chance(0.5) ? name : name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());

function message(random: Prng, members: Record<string, unknown>): Record<string, unknown> {
  const some = Object.entries(members).filter(([name]) => name === 'key' || random.chance(0.6));
  return Object.fromEntries(some.map(([name, value]) => [randomSpelling(random, name), value]));
}

const range = (random: Prng) => {
  const order = random.pick([
    {},
    { sort_order: 'ASCEND', sort_target: random.pick(['KEY', 'MOD', 3]) },
    { sort_order: 2, sort_target: 'VERSION' },
  ]);
  return {
    ...message(random, {
      key: base64(random.pick(keys)),
      range_end: base64(random.pick(ends)),
      limit: random.pick([0, '1', 2, null]),
      serializable: random.chance(0.3),
      keys_only: random.chance(0.2),
      count_only: random.chance(0.1),
      min_mod_revision: random.pick([0, '3']),
      unknown: [{ a: null }],
    }),
    ...order,
  };
};

const put = (random: Prng) =>
  message(random, {
    key: base64(random.pick(keys)),
    value: base64(random.pick(['', '1', '<2>'])),
    lease: random.pick([0, '0', 7, '8', 99]),
    prev_kv: random.chance(0.4),
  });

const remove = (random: Prng) =>
  message(random, {
    key: base64(random.pick(keys)),
    range_end: base64(random.pick(['', '', 'b', 'z'])),
    prev_kv: true,
  });

function txn(random: Prng): object {
  const list = <Item>(make: () => Item, max: number): Item[] => Array.from({ length: random.below(max) }, make);
  const op = (): object => ({ [randomSpelling(random, 'request_range')]: range(random) });
  const change = (): object =>
    random.pick([
      { request_put: put(random) },
      { requestDeleteRange: remove(random) },
      { request_range: range(random) },
    ]);
  const compare = (): object => ({
    key: base64(random.pick(keys)),
    result: random.pick(['EQUAL', 'GREATER', 2, 'NOT_EQUAL']),
    ...random.pick([
      { target: 'VERSION', version: random.pick([0, '1', 2]) },
      { target: 1, create_revision: random.pick(['0', 3]) },
      { target: 'MOD', modRevision: 5 },
      { target: 'VALUE', value: base64('1') },
      { target: 'LEASE', lease: '7' },
    ]),
  });
  return message(random, { compare: list(compare, 3), success: list(change, 3), failure: list(op, 3) });
}
