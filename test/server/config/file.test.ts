/** Parsing of --config-file in the formats that editors produce, and errors with line numbers. */
import { writeFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, it } from 'vitest';
import { type MemberConfig, readConfig } from '../../../src/server/config/config.ts';
import { tempDir } from '../../support/temp.ts';

let home = '';
beforeAll(() => {
  home = tempDir('leasehold-yaml-');
});

const sample = fileURLToPath(new URL('files/etcd-defaults.conf', import.meta.url));

function writeConfig(text: string | Uint8Array): string {
  const path = join(home, 'member.yml');
  writeFileSync(path, text);
  return path;
}
function read(text: string | Uint8Array, argv: readonly string[] = [], env: Record<string, string> = {}): MemberConfig {
  const result = readConfig([`--config-file=${writeConfig(text)}`, ...argv], env);
  if (result.type !== 'run') throw new Error(JSON.stringify(result));
  return result.config;
}
function errorFor(text: string): string {
  const result = readConfig(['--config-file', writeConfig(text)], {});
  if (result.type !== 'error') throw new Error(`not rejected: ${text}`);
  expect(result.line).not.toContain('\n');
  return result.line.replaceAll(home + sep, '/');
}

describe('valid files', () => {
  it('etcd’s sample file is accepted', () => {
    const result = readConfig([], { ETCD_CONFIG_FILE: sample });
    if (result.type !== 'run') throw new Error(JSON.stringify(result));
    expect(result.config).toMatchObject({
      name: 'default',
      dataDir: 'default.leasehold',
      listenClientUrls: [{ host: 'localhost', port: 2379 }],
      initialCluster: [{ name: 'default', peerUrls: ['http://localhost:2380'] }],
      initialError: undefined,
      discovery: undefined,
      autoCompaction: { mode: 'periodic', periodMs: 3_600_000 },
      logLevel: 'debug',
      steadyMs: 0,
    });
  });

  it('sections, lists, JSON, and durations in nanoseconds or as text', () => {
    const text = `
name: n1
discovery-config: {token: t, client: {endpoints: ["h1:1", "h2:2"], request-timeout: 3000000000}}
client-transport-security:
  auto-tls: no
watch-progress-notify-interval: 5000000000
listen-client-urls: [http://127.0.0.1:1, http://127.0.0.1:2]
`;
    const expected = {
      name: 'n1',
      discovery: { type: 'service', endpoints: ['h1:1', 'h2:2'], token: 't', requestTimeoutMs: 3_000 },
      watchProgressMs: 5_000,
      listenClientUrls: [{ port: 1 }, { port: 2 }],
      warnings: [],
    };
    expect(read(text)).toMatchObject(expected);
    expect(read(text.replace('5000000000', '5s'))).toMatchObject(expected);
    expect(read('{"name": "n1", "heartbeat-interval": 50, "pre-vote": true}')).toMatchObject({
      name: 'n1',
      heartbeatMs: 50,
      warnings: [],
    });
  });

  it('uppercase keys, YAML number formats and merge keys', () => {
    const text =
      'x-all: &all {log-level: warn, heartbeat-interval: 70}\n<<: *all\nName: n1\nheartbeat-interval: 50.0\n';
    const config = read(`${text}quota-backend-bytes: 1e9\nmax-txn-ops: 1_000\n`);
    expect(config).toMatchObject({ name: 'n1', logLevel: 'warn', heartbeatMs: 50, quotaBytes: 1e9, txnOpsMax: 1_000 });
    expect(config.warnings).toEqual([expect.stringContaining('x-all is not a flag and is ignored')]);
  });

  it('of several merged mappings, the first takes precedence', () => {
    expect(read('x: &a {name: a}\ny: &b {name: b}\n<<: [*a, *b]\n').name).toBe('a');
  });

  it('the items of a list may be aliases', () => {
    const config = read('x: &url http://localhost:4001\nlisten-client-urls: [*url]\n');
    expect(config.listenClientUrls).toMatchObject([{ port: 4001 }]);
  });

  it.each(['<<: &a {<<: *a}', 'name: &a [*a]'])('an anchor that contains itself is an error: %s', (text) => {
    expect(errorFor(text)).toContain('line 1 of /member.yml: *a refers to a value that contains it');
  });

  it.each<[string, (text: string) => string | Uint8Array]>([
    ['a byte-order mark', (text) => `\uFEFF${text}`],
    ['CRLF line endings', (text) => text.replaceAll('\n', '\r\n')],
    ['CR line endings', (text) => text.replaceAll('\n', '\r')],
    ['UTF-16', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['non-breaking spaces', (text) => text.replace(': ', ':\u00a0').replaceAll('  ', '\u00a0\u00a0')],
    ['a document marker', (text) => `---\n${text}`],
    ['everything in quotes', (text) => text.replaceAll(/: (\S+)$/gm, ': "$1"')],
    ['comments', (text) => text.replaceAll('\n', ' # so\n')],
  ])('the same with %s', (_what, transform) => {
    const text = 'name: n1\nheartbeat-interval: 50\npeer-transport-security:\n  auto-tls: false\nlog-level: warn\n';
    expect(read(transform(text))).toEqual(read(text));
    expect(read(text)).toMatchObject({ name: 'n1', heartbeatMs: 50, logLevel: 'warn', warnings: [] });
  });

  it('etcd’s flags and ETCD_* are ignored with a warning, but leasehold’s own apply', () => {
    const argv = ['--name=flag', '--peer-dial=n2=http://h:2', '--insecure-peer-transport'];
    const env = { ETCD_NAME: 'env', ETCD_DATA_DIR: '/d', LEASEHOLD_LOG_LEVEL: 'error' };
    const config = read('name: n1\nlog-level: warn', argv, env);
    expect(config).toMatchObject({ name: 'n1', dataDir: 'n1.leasehold', logLevel: 'error' });
    expect([...config.peerDial]).toEqual([['n2', 'http://h:2']]);
    expect(config.warnings).toEqual([
      expect.stringMatching(
        /^ignoring --name, --name \(from ETCD_NAME\), --data-dir \(from ETCD_DATA_DIR\), because .* is used/,
      ),
    ]);
  });

  it('unknown keys, duplicate keys and an empty file cause warnings', () => {
    const warningsFor = (text: string) => read(text).warnings.map((line) => line.replaceAll(home + sep, '/'));
    expect(warningsFor('nmae: n1\nname: n2')).toEqual([
      'line 1 of /member.yml: nmae is not a flag and is ignored (did you mean name?)',
    ]);
    expect(warningsFor('name: n1\nname: n2')).toEqual([
      '/member.yml has name in line 1 and in line 2; the latter applies',
    ]);
    expect(warningsFor('')).toEqual(['/member.yml has no settings; using the defaults']);
  });
});

it.each([
  ['name: n1\n\tx: 1', '--config-file: line 2 of /member.yml is indented with a tab'],
  ['name: "n1', '--config-file: line 1 of /member.yml is not valid YAML'],
  ['name n1', '--config-file: /member.yml is not a mapping; write one "name: value"'],
  ['name:\n  n1: x', '--config-file: line 1 of /member.yml: name has nested keys'],
  ['client-transport-security: x', 'line 1 of /member.yml: client-transport-security is a section'],
  ['\nheartbeat-interval: soon', '--heartbeat-interval (from line 2 of /member.yml): "soon" is not a whole number'],
  [
    'peer-transport-security:\n  cert-file: a.pem',
    '--peer-key-file: is required with --peer-cert-file (from line 2 of /member.yml)',
  ],
])('%j is rejected with its line number', (text, line) => {
  expect(errorFor(text)).toContain(line);
});

it.each([
  'client-transport-security:\n  allowed-cns: &names [app]',
  'x-names: &names [app]\nclient-transport-security:\n  allowed-cns: *names',
  'x-names: &names [app]\nallowed-cns: *names',
])('a misspelled restriction with an anchor or alias is an error: %j', (text) => {
  expect(errorFor(text)).toContain('allowed-cns is an unknown key');
});

it('an unknown top-level key may define an anchor', () => {
  expect(read('x-allowed-cn: &name app\nname: *name').name).toBe('app');
});
