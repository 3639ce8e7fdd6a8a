/** Names that control a terminal, or that are very long, in the output of leasectl. */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { ProcessCluster } from '../../../../cluster/launcher/cluster.ts';
import { Client } from '../../../../src/client/client.ts';
import { leasectl } from '../../../../src/tools/cli/leasectl.ts';

const name = 'job\u001b[2J\r\n  forged\u009b\u202e';
let cluster: ProcessCluster;
let client: Client;
let lease: string;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ members: 1, proxied: false });
  await cluster.ready();
  client = new Client({ endpoints: cluster.endpoints });
  const session = await client.session({ ttl: '10m' });
  lease = session.lease.id.toString(16).padStart(16, '0');
  await client.lock(name, { session, label: name });
  client.lock(name, { session }).catch(() => {});
  await vi.waitUntil(async () => (await client.count({ prefix: name }, { withLocks: true })) === 2, 30_000);
  await client.put(`${name}/other`, name);
  await run(['role', 'add', name]);
  await run(['user', 'add', '--no-password', name]);
});
afterAll(async () => {
  await client.close();
  await cluster.stop();
});

async function run(words, isTerminal = false) {
  const out = [];
  const write = (text) => void out.push(Buffer.from(text));
  await leasectl([`--endpoints=${cluster.endpoints}`, ...words], {
    env: { NO_COLOR: '1' },
    sink: { out: write, err: write },
    terminals: { out: isTerminal, err: isTerminal },
    interrupted: new AbortController().signal,
    input: async () => Buffer.alloc(0),
  });
  return Buffer.concat(out).toString();
}

function expectText(output, words) {
  expect.soft(output, words.join(' ')).toContain('forged');
  for (const control of '\u001b\r\u009b\u202e') expect.soft(output, words.join(' ')).not.toContain(control);
}

test.each(['simple', 'table', 'fields'])('the %s format of reports escapes names', async (format) => {
  const reports = [['why', lease], ['why', name], ['why', `no ${name}`], ['locks'], ['lease', 'list', '--wide']];
  for (const words of format === 'fields' ? reports : [...reports, ['top', '--interval=10ms']]) {
    const output = await run([...words, '-w', format]);
    expectText(output, words);
    expect.soft(output, words.join(' ')).not.toMatch(/^ *forged/m);
  }
});

test("etcdctl's commands escape names on a terminal, and give programs the exact bytes", async () => {
  const commands = [
    ['get', '--prefix', '--with-locks', 'job'],
    ['lease', 'timetolive', '--keys', lease],
    ['user', 'list'],
    ['user', 'get', name],
    ['role', 'list'],
    ['role', 'get', name],
  ];
  for (const words of commands) {
    const shown = await run(words, true);
    expectText(shown, words);
    // Only a value may span lines.
    expect.soft(shown.match(/^ *forged/gm) ?? [], words.join(' ')).toHaveLength(words[0] === 'get' ? 1 : 0);
    expect.soft(await run(words), words.join(' ')).toContain(name);
  }
  for (const words of [['user', 'get', '--detail', name], ['locks', '-w', 'json'], [name]]) {
    expectText(await run(words, true), words);
  }
  const grant = ['role', 'grant-permission', '--prefix', name, 'read', name];
  for (const words of [grant, ['user', 'grant-role', name, name], ['user', 'get', name], ['role', 'get', name]]) {
    expect.soft(await run(words, true), words.join(' ')).not.toMatch(/^ *forged/m);
  }
  expect(JSON.parse(await run(['locks', '-w', 'json'], true)).locks[0].name).toBe(name);
});

test.each(['simple', 'table'])('in the %s format, one long name widens no other row', async (format) => {
  const list = async () => (await run(['locks', 'size/', '-w', format])).split('\n');
  await using _short = await client.lock('size/short');
  const before = await list();
  await using _long = await client.lock(`size/${'x'.repeat(10_000)}`);
  const widths = (await list()).map(({ length }) => length);
  expect(widths.filter((width) => width > before[0].length + 60)).toHaveLength(1);
});
