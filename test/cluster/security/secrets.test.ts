/**
 * Passwords, tokens and private keys appear in no log, HTTP page, error message or data file, even after a crash and a
 * backup. Compare etcd's CVE-2021-28235.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { startLeasehold } from '../../real-clients/targets.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';

let target: Awaited<ReturnType<typeof startLeasehold>>;
const secrets: string[] = [];
/** Responses and tool output. */
const output: string[] = [];

beforeAll(async () => {
  // Log as much as possible, by treating every request as slow.
  const flags = ['--log-level=debug', '--warning-unary-request-duration=1ms', '--warning-apply-duration=1ms'];
  target = await startLeasehold({ tls: true, flags: ['--bcrypt-cost=4', ...flags] });
});
afterAll(() => target.stop());

/** Registers a value that must not leak. */
function secret(value = randomBytes(12).toString('hex')): string {
  secrets.push(value);
  return value;
}

/** The value as text, in hexadecimal, and in base64 at each alignment. */
function encodings(value: string): readonly string[] {
  const bytes = Buffer.from(value);
  const encoded = [0, 1, 2].map((before) =>
    // Keep the characters that depend only on the value.
    Buffer.concat([Buffer.alloc(before), bytes])
      .toString('base64')
      .slice(before === 0 ? 0 : before + 1, -4),
  );
  return [value, bytes.toString('hex'), ...encoded];
}

/** Returns the name and contents of each file, and the collected output. */
function collectTexts(): readonly (readonly [string, string])[] {
  const { directory } = target.cluster;
  const files = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !entry.parentPath.startsWith(join(directory, 'certs')))
    .map((entry) => join(entry.parentPath, entry.name));
  // WAL files are preallocated with zeros.
  const textOf = (file: string): string => readFileSync(file, 'latin1').replace(/\0{2,}/g, '\0');
  return [...files.map((file) => [file, textOf(file)] as const), ['output', output.join('\n')]];
}

async function leasectl(...args: readonly string[]): Promise<void> {
  const env = { LEASECTL_ENDPOINTS: String(target.endpoints) };
  const { out, err } = await runLeasectl(['--command-timeout=10s', ...args], env, secret());
  output.push(out, err);
}

/** Calls the JSON API and returns the response body. */
async function json(path: string, body: string, headers: Record<string, string> = {}): Promise<string> {
  const url = `http://${target.endpoints[1]}${path}`;
  return await new Promise((resolve, reject) => {
    request(url, { method: 'POST', headers }, (response) => resolve(text(response)))
      .on('error', reject)
      .end(body);
  });
}

test('no secret is stored or printed', { timeout: 120_000 }, async () => {
  const [root, ann] = [secret(), secret()];
  await leasectl('user', 'add', `root:${root}`);
  await leasectl('user', 'add', 'ann', `--new-user-password=${ann}`);
  await leasectl('auth', 'enable');
  const asRoot = `--user=root:${root}`;

  // Over gRPC: valid, unauthorized and invalid credentials, and credentials in URLs.
  await leasectl(asRoot, 'put', 'a-known-key', 'a-known-value');
  await leasectl(`--user=ann:${ann}`, 'get', 'a-known-key');
  await leasectl(`--user=ann:${secret()}`, 'get', 'a-known-key');
  await leasectl(`--auth-jwt-token=${secret()}`, 'get', 'a-known-key');
  await leasectl(`--endpoints=http://ann:${secret()}@${target.endpoints[0]}`, 'get', 'a-known-key');
  await leasectl(asRoot, 'member', 'add', 'n4', `--peer-urls=http://n4:${secret()}@127.0.0.1:1`);

  // Over JSON: the same, and malformed requests.
  const login = (password: string): string => JSON.stringify({ name: 'ann', password });
  const { token } = JSON.parse(await json('/v3/auth/authenticate', login(ann))) as { token: string };
  const authorization = secret(token);
  output.push(
    await json('/v3/kv/range', '{"key":"YQ=="}', { authorization }),
    await json('/v3/kv/range', '{"key":"YQ=="}', { authorization: secret() }),
    await json('/v3/kv/range', '{"key":"YQ=="}', { authorization: `Basic ${btoa(`ann:${secret()}`)}` }),
    await json('/v3/auth/authenticate', login(secret())),
    await json('/v3/auth/authenticate', login(secret()).slice(0, -2)),
    await json('/v3/auth/authenticate', `{"name":"ann","password":${secret()}}`),
    await json('/v3/auth/authenticate', `{"name":"ann","${secret()}":1}`),
    await json(`/v3/auth/authenticate?name=ann&password=${secret()}`, '{}'),
    await json(`/v3/auth/${secret()}`, '{}'),
  );
  await leasectl(asRoot, 'user', 'passwd', 'ann', '--interactive=false');

  // A crash, a backup, and a start that fails.
  await target.kill(0);
  await target.restart(0);
  await leasectl(
    asRoot,
    `--endpoints=${target.endpoints[0]}`,
    'snapshot',
    'save',
    `${target.cluster.directory}/backup`,
  );
  for (const page of ['metrics', 'health?verbose', 'debug/vars', 'readyz?verbose']) {
    for (const endpoint of target.endpoints) output.push(await (await fetch(`http://${endpoint}/${page}`)).text());
  }

  const url = `http://ann:${secret()}@127.0.0.1:1`;
  for (const flag of ['listen-client-urls', 'listen-peer-urls', 'initial-advertise-peer-urls', 'discovery-endpoints']) {
    const args = [defaultProgram, `--${flag}=${url}`, `--data-dir=${target.cluster.directory}/n4`];
    if (flag === 'discovery-endpoints') args.push('--discovery-token=a');
    const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 30_000 });
    expect([status, stderr]).toEqual([1, expect.stringContaining(`--${flag}: "http://***@127.0.0.1:1"`)]);
    output.push(stderr);
  }
  const certs = join(target.cluster.directory, 'certs');
  const keys = readdirSync(certs, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.key'));
  expect(keys.length).toBeGreaterThan(6);
  for (const name of keys) secret(readFileSync(join(certs, name), 'utf8').split('\n')[1]);
  await target.cluster.shutDown(10_000);

  const all = collectTexts();
  const whereIs = (value: string): readonly string[] =>
    all.filter(([, contents]) => encodings(value).some((each) => contents.includes(each))).map(([name]) => name);
  // As a control, the search does find values that are not secret.
  expect(whereIs('a-known-value')).toContain(join(target.cluster.directory, 'backup'));
  expect(output.join('\n')).toContain('authentication failed');
  expect(secrets.map(whereIs)).toEqual(secrets.map(() => []));
});
