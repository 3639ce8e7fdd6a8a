/** `leasehold init`, and what the programs say about files that they cannot use. */
import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { startMember } from '../../../src/embed/embed.ts';
import { readConfig } from '../../../src/server/config/config.ts';
import { runInit } from '../../../src/server/init.ts';
import { tempDir } from '../../support/temp.ts';
import { createCluster } from './fixture.ts';

function init(folder: string, ...flags: string[]) {
  let text = '';
  const spies = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, 'write').mockImplementation((chunk) => {
      text += chunk;
      return true;
    }),
  );
  const code = runInit([`--out=${folder}`, ...flags]);
  for (const spy of spies) spy.mockRestore();
  return { code, text };
}

const folder = tempDir();
const [memberFile, clientFile] = ['member.json', 'client.json'].map((name) => join(folder, name));
let original: string;
beforeAll(() => {
  init(folder, '--peers=a=db1.example,b=10.0.0.2:3000,c=[fd00::3]');
  original = readFileSync(memberFile, 'utf8');
});

function variant(edit: (text: string) => string): string {
  const path = join(tempDir(), 'member.json');
  writeFileSync(path, edit(original), { mode: 0o600 });
  return path;
}

describe('leasehold init', () => {
  test('gives only the members the secret, and never prints it', () => {
    const out = tempDir();
    const { code, text } = init(out, '--peers=a=h1, b=h2, c=h3');
    const [secret] = JSON.parse(readFileSync(join(out, 'member.json'), 'utf8')).member.secrets;
    expect([code, Buffer.from(secret, 'base64url').length]).toEqual([0, 32]);
    expect(text + readFileSync(join(out, 'client.json'), 'utf8')).not.toContain(secret);
  });

  test('makes both files private', { tags: ['posix'] }, () => {
    expect([memberFile, clientFile].map((path) => statSync(path).mode & 0o777)).toEqual([0o600, 0o600]);
  });

  test.each([
    [[], 'name the members'],
    [['--peers=h1,h2'], '"h1" has no name; write a=h1'],
    [['--peers=a=h1,a=h2'], 'a is listed twice'],
    [['--peers=a=h,b=h'], 'a and b would both listen at h:2379'],
    [['--peers=a=localhost:2379,b=127.0.0.1:2380'], 'a and b would both listen at 127.0.0.1:2380'],
    [['--peers=a=https://h1:2380'], 'the address of a, "https://h1:2380", is not valid'],
    [['--peers=a=0.0.0.0'], 'a host that the others can reach'],
    [['--peers=a=10.0.0.256'], 'is not valid'],
    [['--peers=a=h:65535'], 'is not valid'],
    [['--peers=a b=h'], '"a b" is not a member name'],
    [['--peers=a=h', 'b=h2'], 'separate members with commas only'],
    [['--peers=a=h', '--found-within=soon'], '"soon" is not a duration'],
    [['--peers=a=h', '--aliases=lb:2379'], 'omit any scheme and port'],
    [['--rotate'], 'there is no such file'],
    [['--rotate', '--start-over'], 'are separate steps'],
  ])('refuses %j', (flags, message) => {
    expect(init(tempDir(), ...flags)).toEqual({
      code: expect.toBeOneOf([1, 2]),
      text: expect.stringContaining(message),
    });
  });

  test('can end the right to found, but renews it only by starting over', () => {
    const out = tempDir();
    const untilMs = () =>
      readConfig([`--cluster-file=${out}/member.json`, '--name=a'], {}).config.clusterFile.foundUntilMs;
    init(out, '--peers=a=h');
    expect([
      init(out, '--update', '--found-within=0').code,
      init(out, '--update', '--found-within=0s').code,
      init(out, '--update', '--found-within=1h').code,
      untilMs(),
    ]).toEqual([0, 0, 2, 0]);
    init(out, '--start-over');
    expect(untilMs()).toBeGreaterThan(Date.now());
  });

  test('overwrites no file, and keeps the steps of a rotation in order', () => {
    const out = tempDir();
    const steps = ['--peers=a=h', '--peers=a=h', '--finish-rotation', '--rotate', '--rotate', '--finish-rotation'];
    expect(steps.map((flag) => init(out, flag).code)).toEqual([0, 1, 1, 0, 1, 0]);
  });
});

describe('a member', () => {
  const read = (path: string, ...flags: string[]) => readConfig([`--cluster-file=${path}`, ...flags], {});

  test.each([
    ['a', 'https://db1.example:2379', 'https://db1.example:2380', 'https://0.0.0.0:2380'],
    ['b', 'https://10.0.0.2:3000', 'https://10.0.0.2:3001', 'https://0.0.0.0:3001'],
    ['c', 'https://[fd00::3]:2379', 'https://[fd00::3]:2380', 'https://0.0.0.0:2380'],
  ])('%s takes its addresses from the file, and requires certificates', (name, clientUrl, peerUrl, listenUrl) => {
    expect(read(memberFile, `--name=${name}`).config).toMatchObject({
      advertiseClientUrls: [clientUrl],
      advertisePeerUrls: [peerUrl],
      listenPeerUrls: [{ text: listenUrl }],
      clientTls: { requiresClientCert: true },
      peerTls: { requiresClientCert: true },
      warnings: [],
    });
  });

  test('S13: loses the right to found with an edit of the list, but not with a change of format', () => {
    const untilMs = (edit) => read(variant(edit), '--name=a').config.clusterFile.foundUntilMs;
    expect(untilMs((text) => `\uFEFF${text.replaceAll('\n', '\r\n')}`)).toBeGreaterThan(Date.now());
    expect(untilMs((text) => Buffer.from(`\uFEFF${text}`, 'utf16le'))).toBeGreaterThan(Date.now());
    expect(untilMs((text) => text.replace('"db1.example"', '"db9.example"'))).toBe(0);
  });

  test.each([
    ['empty', () => '', 'is empty'],
    ['truncated', (text) => text.slice(0, 300), 'is truncated'],
    ['in base64', (text) => Buffer.from(text).toString('base64'), 'is encoded in base64'],
    ['with a copied line', (text) => text.replace('"b": ', '"a": '), 'a is listed twice'],
    ['with a stray character', (text) => text.replace('"secrets": [', '"secrets": [x'), 'invalid JSON'],
    [
      'with a damaged secret',
      (text) => text.replace(/("secrets": \[\s*")/, '$1A'),
      '"member" is damaged or was edited',
    ],
    ['with a later deadline', (text) => text.replace('"foundUntil": "20', '"foundUntil": "21'), '"member" is damaged'],
    ['with a damaged key', (text) => text.replace('KEY-----\\n', 'KEY-----\\nA'), '"client" is damaged'],
    ['with a bad address', (text) => text.replace('"db1.example"', '"db 1"'), 'the address of a, "db 1"'],
    ['of a later release', (text) => text.replace('"format": 1', '"format": 2'), 'upgrade leasehold'],
    ['of another kind', () => '{"name":"app"}', 'is not a cluster file'],
    ['of a client', () => readFileSync(clientFile, 'utf8'), "is a client's file"],
  ])('refuses a file %s, and quotes no secret', (_, edit, message) => {
    const { line } = read(variant(edit), '--name=a');
    expect(line).toContain(message);
    expect(line).not.toContain(JSON.parse(original).member.secrets[0].slice(0, 8));
  });

  test.each([
    [[], '--name: is required with --cluster-file; use one of a, b, c'],
    [['--name=d'], '"d" is not listed'],
    [['--name=a', '--cert-file=x'], '--cert-file: cannot be combined with --cluster-file'],
  ])('refuses %j', (flags, message) => {
    expect(read(memberFile, ...flags).line).toContain(message);
  });

  test('refuses a secret that all users can read', { tags: ['posix'] }, () => {
    const path = variant((text) => text);
    chmodSync(path, 0o640);
    expect(read(path, '--name=a').type).toBe('run');
    chmodSync(path, 0o644);
    expect(read(path, '--name=a').line).toContain('open to all users; run chmod 600');
  });

  test('takes the contents from the variable, but not from an argument', () => {
    expect(readConfig(['--name=a'], { LEASEHOLD_CLUSTER_FILE: original }).type).toBe('run');
    expect(read(original, '--name=a').line).toMatch(/^leasehold: --cluster-file: takes a path[^{]*$/);
  });
});

test('the library names a file that it cannot use', async () => {
  expect(() => new Client({ clusterFile: join(folder, 'none.json') })).toThrow(/clusterFile: .*no such file/);
  await expect(startMember({ clusterFile: memberFile, name: 'x', dataDir: tempDir() })).rejects.toThrow('(a, b, c)');
  await expect(startMember({ clusterFile: memberFile, name: 'a' })).rejects.toThrow('needs a dataDir');
  await expect(startMember({ clusterFile: clientFile, name: 'a', dataDir: tempDir() })).rejects.toThrow(
    "a client's file",
  );
});

test('under leasehold-cluster, an embedded member ignores the variable', async () => {
  vi.stubEnv('LEASEHOLD_TEMPORARY_ENDPOINTS', 'unix://missing').stubEnv('LEASEHOLD_CLUSTER_FILE', 'missing.json');
  onTestFinished(() => void vi.unstubAllEnvs());
  const cluster = await createCluster(['only']);
  await using member = await startMember({ name: 'only', dataDir: cluster.dataDir('only') });
  expect(await member.client().get('key')).toBeUndefined();
});

test('one variable serves an embedded member, the library and leasectl', async () => {
  const cluster = await createCluster(['only']);
  expect(() => new Client()).toThrow('set LEASEHOLD_CLUSTER_FILE');
  vi.stubEnv('LEASEHOLD_CLUSTER_FILE', cluster.memberFile);
  onTestFinished(() => void vi.unstubAllEnvs());
  await using member = await startMember({ name: 'only', dataDir: cluster.dataDir('only') });
  await member.client().put('key', 'value');
  await using client = new Client();
  expect((await client.get('key')).text).toBe('value');
  expect(cluster.leasectl('get', 'key').stdout).toBe('key\nvalue\n');

  vi.stubEnv('LEASECTL_CACERT', 'left-from-another-cluster.crt');
  expect(cluster.leasectl('get', 'key', `--cluster-file=${cluster.clientFile}`).stdout).toBe('key\nvalue\n');
  expect(cluster.leasectl('cert', 'n1=h1').status).toBe(0);
  expect(cluster.leasectl('cert').stderr).toContain('not from a cluster file; use another --out');
});
