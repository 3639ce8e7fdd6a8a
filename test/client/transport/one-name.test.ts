/**
 * A client whose only endpoint is a name with several addresses. The members send no GOAWAY, like etcd.
 * @module-tag linux
 */
import { lookup } from 'node:dns/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { NO_MEMBER } from '../../../src/core/raft/entry.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { Reconnects } from '../../../src/transport/grpc/reconnects.ts';
import { Fixture } from '../../server/api/wire-client.ts';

vi.mock('node:dns/promises', () => ({ lookup: vi.fn() }));

async function connect(count: number, timeout = '20s') {
  const members = [];
  let port = 0;
  for (let index = 0; index < count; index++) {
    const fixture = await Fixture.start();
    const proxy = new TcpProxy({ host: '127.0.0.1', port: fixture.port });
    const address = `127.0.0.${index + 2}`;
    port = await proxy.listen(port, address);
    onTestFinished(() => proxy.close().then(() => fixture.stop()));
    const loseLeader = (): void => {
      fixture.member.leader = NO_MEMBER;
    };
    members.push({ address, proxy, loseLeader, member: fixture.member, id: String(index) });
    const direct = new Client({ endpoints: [`127.0.0.1:${fixture.port}`] });
    await direct.put('member', String(index)).finally(() => direct.close());
  }
  vi.mocked(lookup).mockResolvedValue(members.map(({ address }) => ({ address, family: 4 })));
  const client = new Client({ endpoints: [`locks.test:${port}`], timeout });
  onTestFinished(() => client.close());
  const whichMember = async (settings = {}) => (await client.get('member', settings))?.text;
  return { client, members, whichMember };
}

test('a client tries each address until a member has a leader', async () => {
  const { members, whichMember } = await connect(3);
  expect(await whichMember()).toBe('0');
  members[0].loseLeader();
  members[1].loseLeader();
  expect(await whichMember()).toBe('2');
});

test('a client leaves a member that does not respond', async () => {
  const { members, whichMember } = await connect(2);
  expect(await whichMember()).toBe('0');
  members[0].proxy.stall();
  await expect(whichMember({ timeout: '1500ms' })).rejects.toMatchObject({ code: 'timeout' });
  // Pings would close the connection only after 10 s.
  expect(await whichMember({ timeout: '8s' })).toBe('1');
});

test('behind a balancer, a client tries further connections beside those that hang', async () => {
  const { members } = await connect(2);
  const [frozen, running] = members.map(({ address, proxy }) => ({ host: address, port: proxy.port }));
  const balancer = new TcpProxy(frozen);
  // Without further attempts, the client would wait this long for each connection.
  const client = new Client({
    endpoints: [`127.0.0.1:${await balancer.listen()}`],
    connectTimeout: '60s',
    ping: '60s',
  });
  onTestFinished(() => client.close().then(() => balancer.close()));
  await client.get('member');
  members[0].proxy.stall();
  await expect(client.get('member', { timeout: '1500ms' })).rejects.toMatchObject({ code: 'timeout' });
  const read = client.get('member', { timeout: '20s' });
  await until(() => balancer.accepted > 1, 'a new connection reaches the frozen member');
  balancer.retarget(running);
  expect((await read)?.text).toBe('1');
});

test.each([
  ['fails', () => Promise.reject(Object.assign(new Error('no response'), { code: 'EAI_AGAIN' }))],
  ['hangs', () => new Promise(() => {})],
])('a client changes its member while the name server %s', async (_, respond) => {
  const { members, whichMember } = await connect(2);
  expect(await whichMember()).toBe('0');
  vi.mocked(lookup).mockImplementation(respond);
  members[0].loseLeader();
  expect(await whichMember()).toBe('1');
});

test('a client keeps its connection if no other can be made', async () => {
  const { client, members, whichMember } = await connect(1);
  expect(await whichMember()).toBe('0');
  members[0].proxy.retarget({ host: '127.0.0.9', port: members[0].proxy.port });
  members[0].loseLeader();
  // A call whose last attempt is on its way at the deadline fails with `timeout`.
  await expect.poll(() => whichMember({ timeout: 500 }).catch((error) => error.code)).toBe('no_leader');
  expect((await client.get('member', { serializable: true }))?.text).toBe('0');
});

test('many callers of a single member without a leader make few connections, and leave one open', async () => {
  const { members, whichMember } = await connect(1, '2s');
  const [{ proxy, loseLeader }] = members;
  loseLeader();
  const startMs = performance.now();
  await Promise.all(Array.from({ length: 20 }, () => expect(whichMember()).rejects.toThrow()));
  // The time between two connections starts at 50 ms and doubles.
  expect(proxy.accepted).toBeLessThanOrEqual(3 + Math.log2((performance.now() - startMs) / 50));
  await expect.poll(() => proxy.open).toBe(1);
});

describe("a learner at the name's first address", () => {
  async function connectToLearner(count: number) {
    // A member delays new connections only at first, and the delay alone would make the client try another address.
    const delay = vi.spyOn(Reconnects.prototype, 'delayPreface').mockReturnValue(undefined);
    onTestFinished(() => delay.mockRestore());
    const connected = await connect(count, '5s');
    connected.members[0].member.isLearner = true;
    return connected;
  }

  test.each([
    ['a read', (client) => client.get('member')],
    ['a write', (client) => client.put('a', 'b')],
    ['many calls', (client) => Promise.all(Array.from({ length: 50 }, () => client.put('a', 'b')))],
    ['a watch', (client) => client.watch('a').started()],
  ])('is left for %s', async (_, call) => {
    const { client, whichMember } = await connectToLearner(2);
    await call(client);
    expect(await whichMember({ serializable: true })).toBe('1');
  });

  test('serves serializable reads if it is the only one, and everything once it is promoted', async () => {
    const { members, whichMember } = await connectToLearner(1);
    // A call ends with a timeout instead if its last attempt is still on its way.
    const failure = () => whichMember({ timeout: 500 }).catch((error) => error.message);
    await expect.poll(failure, { timeout: 10_000 }).toContain('rpc not supported for learner');
    const reads = Array.from({ length: 50 }, () => whichMember({ serializable: true }));
    expect(new Set(await Promise.all(reads))).toEqual(new Set(['0']));
    members[0].member.isLearner = false;
    expect(await whichMember()).toBe('0');
  });
});

test('a call that was told of no leader reports that if its next connection is too late', async () => {
  const { client, members, whichMember } = await connect(1);
  expect(await whichMember()).toBe('0');
  const [{ proxy, loseLeader }] = members;
  loseLeader();
  // A member that is cut off delays new connections. Here, nothing arrives after its first response.
  const refused = new Promise((resolve) => client.connection.addEventListener('disconnected', resolve));
  const call = client.put('a', 'b', { timeout: '2s' });
  await refused;
  proxy.stall();
  await expect(call).rejects.toMatchObject({ code: 'no_leader', retryable: true, mayHaveApplied: false });
});
