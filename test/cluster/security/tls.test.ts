/**
 * A running cluster migrates to peer and client TLS and then enables authentication, as the manual describes, without
 * losing acknowledged writes or live leases.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { freeLayout, type MemberSpec } from '../../../cluster/launcher/layout.ts';
import { defaultProgram, MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { start } from '../../../cluster/launcher/start.ts';
import { Client, type Lease } from '../../../src/client/client.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { until } from '../../server/api/wire-client.ts';
import { tempDir } from '../../support/temp.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';

const home = tempDir('leasehold-tls-');

type Schemes = 'http' | 'both' | 'https';

test('a cluster enables TLS and authentication under load', { tags: ['slow'], timeout: 300_000 }, async () => {
  const layouts = await freeLayout(3, home);
  expect(
    await runLeasectl(['cert', `--out=${home}/certs`, ...layouts.map(({ name }) => `${name}=127.0.0.1`)]),
  ).toMatchObject({
    code: 0,
  });
  const file = (name: string): string => join(home, 'certs', name);
  const buildFlags = ({ name, clientPort, peerPort, dataDir }: MemberSpec, schemes: Schemes): readonly string[] => {
    const urls = (port: number): string =>
      (schemes === 'both' ? ['https', 'http'] : [schemes]).map((scheme) => `${scheme}://127.0.0.1:${port}`).join(',');
    const files = [
      `--cert-file=${file(`${name}/server.crt`)}`,
      `--key-file=${file(`${name}/server.key`)}`,
      `--trusted-ca-file=${file(`${name}/clients-ca.crt`)}`,
      `--peer-cert-file=${file(`${name}/peer.crt`)}`,
      `--peer-key-file=${file(`${name}/peer.key`)}`,
      `--peer-trusted-ca-file=${file(`${name}/members-ca.crt`)}`,
    ];
    return [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${urls(clientPort)}`,
      `--advertise-client-urls=${urls(clientPort)}`,
      `--listen-peer-urls=${urls(peerPort)}`,
      `--initial-advertise-peer-urls=${urls(peerPort)}`,
      `--initial-cluster=${layouts.map((one) => `${one.name}=http://127.0.0.1:${one.peerPort}`).join(',')}`,
      ...(schemes === 'http' ? [] : files),
    ];
  };
  const running = new Map<string, MemberProcess>();
  const start = (layout: MemberSpec, schemes: Schemes): void => {
    const member = new MemberProcess(layout, buildFlags(layout, schemes));
    member.start();
    running.set(layout.name, member);
  };
  onTestFinished(async () => {
    for (const member of running.values()) member.signal('SIGKILL');
    await Promise.all([...running.values()].map(({ exited }) => exited));
  });
  const pem = (name: string): string => readFileSync(file(`client/${name}`), 'utf8');
  const tls = { ca: pem('ca.crt'), cert: pem('client.crt'), key: pem('client.key') };
  const createClient = (endpoints: readonly string[]): Client => {
    const client = new Client({ endpoints, timeout: '60s', tls, auth: { user: 'svc', password } });
    onTestFinished(() => client.close());
    return client;
  };
  const endpointsOf = (scheme: 'http' | 'https', some: readonly MemberSpec[] = layouts): string[] =>
    some.map(({ clientPort }) => `${scheme}://127.0.0.1:${clientPort}`);
  const restartAll = async (schemes: Schemes, scheme: 'http' | 'https'): Promise<void> => {
    for (const layout of layouts) {
      const member = running.get(layout.name);
      member?.signal('SIGTERM');
      await member?.exited;
      start(layout, schemes);
      // It serves again, with a quorum, before the next one stops.
      await createClient(endpointsOf(scheme, [layout])).put(`app/restarted/${layout.name}`, schemes);
    }
  };
  const leasectl = async (scheme: 'http' | 'https', ...args: readonly string[]): Promise<string> => {
    const credentials = {
      CACERT: file('client/ca.crt'),
      CERT: file('client/client.crt'),
      KEY: file('client/client.key'),
    };
    const env = { ENDPOINTS: String(endpointsOf(scheme)), COMMAND_TIMEOUT: '60s', ...credentials };
    const named = Object.fromEntries(Object.entries(env).map(([name, value]) => [`LEASECTL_${name}`, value]));
    const { code, out, err } = await runLeasectl(args, named, password);
    expect([args, code, err]).toEqual([args, 0, '']);
    return out;
  };

  for (const layout of layouts) start(layout, 'http');
  // The client has both URLs of each member, and its password, from the start.
  const load = await Load.start(createClient([...endpointsOf('http'), ...endpointsOf('https')]));
  await restartAll('both', 'http');
  for (const line of (await leasectl('http', 'member', 'list')).trim().split('\n')) {
    const [id = '', , name] = line.split(', ');
    const port = layouts.find((layout) => layout.name === name)?.peerPort;
    await leasectl('http', 'member', 'update', id, `--peer-urls=https://127.0.0.1:${port}`);
  }
  await restartAll('https', 'https');
  // A put may succeed before the last member has published its new URL.
  await retry(async () => expect(await leasectl('https', 'member', 'list')).not.toContain('http://'));
  const plain = new Client({ endpoints: endpointsOf('http'), timeout: '1s' });
  await expect(plain.get('app/0')).rejects.toThrow();
  plain.close();

  for (const args of documentedAuthCommands()) {
    const promptFlags = args.startsWith('user add') ? ['--interactive=false'] : [];
    await leasectl('https', ...args.split(' '), ...promptFlags);
  }
  const anonymous = new Client({ endpoints: endpointsOf('https'), timeout: '1s', tls });
  await expect(anonymous.get('app/put/0')).rejects.toThrow('user name is empty');
  anonymous.close();
  await load.end();
});

const password = 'everybody';

/** The manual's commands that create users and enable authentication. */
function documentedAuthCommands(): readonly string[] {
  const page = readFileSync(new URL('../../../docs/operate/authentication.md', import.meta.url), 'utf8');
  const [, block = ''] = /```\n(leasectl user add root [^`]*auth enable)/.exec(page) ?? [];
  const commands = block.split(/\n|&&/).map((line) => line.replace(/#.*/, '').trim());
  return commands.filter((line) => line !== '').map((line) => line.replace(/^leasectl /, ''));
}

/** A client that continuously puts keys and keeps leases alive. */
class Load {
  readonly #client: Client;
  readonly #leases: readonly Lease[];
  readonly #acknowledged: string[] = [];
  #isStopping = false;
  readonly #puts: Promise<void>;

  private constructor(client: Client, leases: readonly Lease[]) {
    this.#client = client;
    this.#leases = leases;
    this.#puts = this.#put();
  }

  static async start(client: Client): Promise<Load> {
    const leases = await Promise.all(Array.from({ length: 20 }, () => client.lease({ ttl: '30s' })));
    await Promise.all(leases.map((lease, n) => lease.put(`app/kept/${n}`, '')));
    return new Load(client, leases);
  }

  async #put(): Promise<void> {
    for (let n = 0; !this.#isStopping; n++) {
      const key = `app/put/${n}`;
      await this.#client.put(key, '').then(
        () => this.#acknowledged.push(key),
        () => undefined,
      );
      await pause(5);
    }
  }

  /** Stops the load, and asserts that no acknowledged write or lease was lost. */
  async end(): Promise<void> {
    const enough = this.#acknowledged.length + 20;
    await until(() => this.#acknowledged.length > enough, 'puts continue', 60_000);
    this.#isStopping = true;
    await this.#puts;
    const keys = new Set((await this.#client.list({ prefix: 'app/' })).items.map(({ keyText }) => keyText));
    expect(this.#acknowledged.filter((key) => !keys.has(key))).toEqual([]);
    expect([...keys].filter((key) => key.startsWith('app/kept/'))).toHaveLength(this.#leases.length);
    expect(this.#leases.filter((lease) => !lease.held())).toEqual([]);
  }
}

test('npm start --tls prints commands that work', { timeout: 60_000 }, async () => {
  const [port = 0] = await freePorts(1);
  const output: string[] = [];
  const stop = new AbortController();
  let onServing = (): void => undefined;
  const served = new Promise<void>((resolve) => {
    onServing = resolve;
  });
  const plain = (text: string): string => text;
  const argv = ['--tls', '--members=1', `--base-port=${port}`, `--data-dir=${home}/data`];
  const ended = start(argv, {
    memberProgram: defaultProgram,
    toolCommand: 'leasectl',
    log: (line) => {
      output.push(line);
      if (line.startsWith('Ctrl-C')) onServing();
    },
    logError: (line) => void output.push(line),
    colors: { bold: plain, dim: plain, green: plain, red: plain },
    stop: stop.signal,
    stopNow: stop.signal,
    onStarted: (cluster) => onTestFinished(() => cluster.kill()),
  });
  await Promise.race([served, ended]);
  const printed =
    output
      .find((line) => line.includes('endpoint status'))
      ?.trim()
      .split(' ')
      .slice(1) ?? [];
  expect(await runLeasectl(printed)).toMatchObject({ code: 0, err: '' });
  expect((await runLeasectl([`--endpoints=127.0.0.1:${port}`, '--command-timeout=500ms', 'get', 'a'])).code).not.toBe(
    0,
  );
  stop.abort();
  await ended;
});
