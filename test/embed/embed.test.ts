/** `leasehold/server` with real processes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { startCluster, startMember } from '../../src/embed/embed.ts';
import { freePorts, listenError } from '../../src/platform/free-ports.ts';
import { tempDir } from '../support/temp.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const log = () => {};
const portOf = (url) => Number(new URL(url).port);

async function occupy(port) {
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
}

/** Runs an application that imports the built package, in a process group of its own. */
function runApplication(body, env = {}) {
  const code = `import { startMember } from 'leasehold/server';\n${body}`;
  const options = { cwd: root, env: { ...process.env, ...env }, detached: true };
  const child = spawn(process.execPath, ['--input-type=module', '-e', code], options);
  onTestFinished(() => void child.kill('SIGKILL'));
  const run = { child, out: '', closed: once(child, 'close') };
  child.stdout.on('data', (text) => (run.out += text));
  return run;
}

test('a member keeps its data, ignores the variables of its application, and leaves its process as it was', async () => {
  vi.stubEnv('NODE_OPTIONS', '--require=missing');
  vi.stubEnv('ETCD_CONFIG_FILE', 'missing.yaml');
  onTestFinished(() => void vi.unstubAllEnvs());
  const state = () => [process.umask(), process.eventNames().map((name) => [name, process.listenerCount(name)])];
  const before = state();
  const dataDir = join(tempDir('leasehold-embed-'), 'new', 'data');
  for (const previous of [undefined, 'v']) {
    await using member = await startMember({ dataDir, log });
    const client = member.client();
    expect((await client.lock('job', () => client.put('k', 'v', { prevKv: true }))).prev?.text).toBe(previous);
    expect(state()).toEqual(before);
    await member.close();
    await expect(client.get('k')).rejects.toMatchObject({ code: 'closed' });
    expect(() => process.kill(member.pid, 0)).toThrow('ESRCH');
  }
  const peers = { a: '127.0.0.1:1', b: '127.0.0.1:2', c: '127.0.0.1:3' };
  await expect(startMember({ dataDir, name: 'a', peers })).rejects.toThrow('belongs to a cluster without b and c');
  await expect(startCluster({ dataDir })).rejects.toThrow('use startMember');
});

test('a member serves while its application is blocked, and ends when that is killed', async () => {
  const run = runApplication(`const { endpoints, dataDir } = await startMember();
    process.stdout.write(JSON.stringify({ endpoints, dataDir }), () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));`);
  await expect.poll(() => run.out).toContain('}');
  const { endpoints, dataDir } = JSON.parse(run.out);
  expect((await fetch(`${endpoints[0]}/v3/kv/put`, { method: 'POST', body: '{"key":"aw=="}' })).status).toBe(200);
  run.child.kill('SIGKILL');
  await expect.poll(() => listenError(portOf(endpoints[0]))).toBeUndefined();
  if (process.platform !== 'win32') expect(existsSync(dataDir)).toBe(false);
});

test.each([
  [startMember, 'data', /the argument is a string. Usage: await startMember\(/],
  [startMember, { datadir: 'data' }, /there is no option datadir.*dataDir/],
  [startMember, { port: '2379' }, /port must be an integer/],
  [startMember, { flags: ['--data-dir=data'] }, /without --name, --data-dir/],
  [startMember, { peers: ['127.0.0.1:1'] }, /peers must be an object such as/],
  [startMember, { name: 'b', peers: { a: '127.0.0.1:1' } }, /name must be one of the peers \(a\)/],
  [startMember, { name: 'a', peers: { a: '127.0.0.1:1', b: '127.0.0.1:2' } }, /needs a dataDir/],
  [startCluster, { members: 0 }, /members must be an integer from 1 to 7/],
])('%o rejects %j', async (start, options, message) => {
  await expect(start(options)).rejects.toMatchObject({
    code: 'invalid_argument',
    message: expect.stringMatching(message),
  });
});

describe('failures', { tags: ['slow', 'linux'] }, () => {
  const children = () => readFileSync(`/proc/${process.pid}/task/${process.pid}/children`, 'utf8');

  test('a start that fails rejects with its cause, and leaves no process', async () => {
    await using running = await startMember({ log });
    const before = children();
    const file = join(tempDir('leasehold-embed-'), 'file');
    writeFileSync(file, '');
    const [a, b] = await freePorts(2);
    const alone = { name: 'a', peers: { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }, dataDir: `${file}.data`, log };
    await expect(startMember({ port: portOf(running.endpoints[0]), log })).rejects.toThrow(/in use/);
    await expect(startMember({ dataDir: running.dataDir, log })).rejects.toThrow(String(running.pid));
    await expect(startMember({ dataDir: file, log })).rejects.toThrow(/not a directory/);
    await expect(startCluster({ flags: ['--log-levl=info'], log })).rejects.toThrow(/--log-level/);
    await expect(startMember({ ...alone, timeout: '2s' })).rejects.toThrow(/start a majority of its peers/);
    await expect(startMember({ ...alone, signal: AbortSignal.timeout(100) })).rejects.toMatchObject({
      code: 'cancelled',
    });
    expect(children()).toBe(before);
  });

  test('a cluster reports a killed member, and starts again although its ports were taken', async () => {
    const dataDir = tempDir('leasehold-embed-');
    await using first = await startCluster({ dataDir, log });
    const members = await first.client().members();
    await first.client().put('k', 'v');
    const events = [];
    first.addEventListener('failed', ({ memberName, error }) => events.push([memberName, error.message]));
    process.kill(first.members[1].pid, 'SIGKILL');
    await once(first, 'failed');
    await first.client().lock('job', { timeout: '30s' }, () => {});
    await first.close();
    expect(events).toEqual([['n2', expect.stringContaining('the member n2 was killed by SIGKILL')]]);
    await expect(startCluster({ dataDir, members: 1 })).rejects.toThrow(/has 3/);
    await expect(startMember({ dataDir })).rejects.toThrow('use startCluster');
    for (const { peerUrls } of members.slice(1)) await occupy(portOf(peerUrls[0]));
    await using second = await startCluster({ dataDir, log });
    for (const member of second.members) expect((await member.client().get('k')).text).toBe('v');
  });

  test('Ctrl-C leaves the member to its application, which then exits by itself', async () => {
    const TMPDIR = tempDir('leasehold-embed-');
    const run = runApplication(
      `const member = await startMember();
      process.once('SIGINT', () => setTimeout(() => member.client().put('k', 'v').then(() => member.close()), 1000));
      console.log('ready');`,
      { TMPDIR },
    );
    await expect.poll(() => run.out).toBe('ready\n');
    process.kill(-run.child.pid, 'SIGINT');
    expect([await run.closed, readdirSync(TMPDIR)]).toEqual([[0, null], []]);
  });

  test('a member ends if its application is killed before it has loaded', async () => {
    const TMPDIR = tempDir('leasehold-embed-');
    const run = runApplication(
      `startMember();
      setInterval(() => fs.readdirSync(os.tmpdir()).length > 0 && process.kill(process.pid, 'SIGKILL'), 1);`,
      { TMPDIR },
    );
    expect(await run.closed).toEqual([null, 'SIGKILL']);
    await expect.poll(() => readdirSync(TMPDIR)).toEqual([]);
  });
});
