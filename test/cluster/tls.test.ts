/**
 * A running cluster moves from plain connections to TLS, between members and for clients, and then to users, as the page for operators says;
 * it loses nothing acknowledged meanwhile, and no lease that is kept. Real processes.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { freeLayout, freePorts, type Place } from '../../cluster/layout.ts';
import { MemberProcess, ourProgram } from '../../cluster/member-process.ts';
import { start } from '../../cluster/start.ts';
import { Client, type Lease } from '../../src/client/client.ts';
import { tool } from '../cli/run-tool.ts';
import { until } from '../services/wire-client.ts';
import { tempDir } from '../support/temp.ts';
import { insist } from './wire.ts';

const home = tempDir('leasehold-tls-');

type Schemes = 'http' | 'both' | 'https';

test('a cluster moves to TLS and to users under load', { tags: ['slow'], timeout: 300_000 }, async () => {
  const places = await freeLayout(3, home);
  expect(await tool(['cert', `--out=${home}/certs`, ...places.map(({ name }) => `${name}=127.0.0.1`)])).toMatchObject({
    code: 0,
  });
  const file = (name: string): string => join(home, 'certs', name);
  const flagsOf = ({ name, clientPort, peerPort, dataDir }: Place, schemes: Schemes): readonly string[] => {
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
      `--initial-cluster=${places.map((one) => `${one.name}=http://127.0.0.1:${one.peerPort}`).join(',')}`,
      ...(schemes === 'http' ? [] : files),
    ];
  };
  const running = new Map<string, MemberProcess>();
  const start = (place: Place, schemes: Schemes): void => {
    const member = new MemberProcess(place, flagsOf(place, schemes));
    member.start();
    running.set(place.name, member);
  };
  onTestFinished(async () => {
    for (const member of running.values()) member.signal('SIGKILL');
    await Promise.all([...running.values()].map(({ ended }) => ended));
  });
  const pem = (name: string): string => readFileSync(file(`client/${name}`), 'utf8');
  const tls = { ca: pem('ca.crt'), cert: pem('client.crt'), key: pem('client.key') };
  const clientOf = (endpoints: readonly string[]): Client => {
    const client = new Client({ endpoints, timeout: '60s', tls, auth: { user: 'svc', password } });
    onTestFinished(() => client.close());
    return client;
  };
  const endpointsOf = (scheme: 'http' | 'https', some: readonly Place[] = places): string[] =>
    some.map(({ clientPort }) => `${scheme}://127.0.0.1:${clientPort}`);
  const restartAll = async (schemes: Schemes, scheme: 'http' | 'https'): Promise<void> => {
    for (const place of places) {
      const member = running.get(place.name);
      member?.signal('SIGTERM');
      await member?.ended;
      start(place, schemes);
      // It serves again, with a quorum, before the next one stops.
      await clientOf(endpointsOf(scheme, [place])).put(`app/restarted/${place.name}`, schemes);
    }
  };
  const leasectl = async (scheme: 'http' | 'https', ...words: readonly string[]): Promise<string> => {
    const shown = { CACERT: file('client/ca.crt'), CERT: file('client/client.crt'), KEY: file('client/client.key') };
    const env = { ENDPOINTS: String(endpointsOf(scheme)), COMMAND_TIMEOUT: '60s', ...shown };
    const named = Object.fromEntries(Object.entries(env).map(([name, value]) => [`LEASECTL_${name}`, value]));
    const { code, out, err } = await tool(words, named, password);
    expect([words, code, err]).toEqual([words, 0, '']);
    return out;
  };

  for (const place of places) start(place, 'http');
  // It knows both addresses of each member, and its password, from the beginning.
  const load = await Load.on(clientOf([...endpointsOf('http'), ...endpointsOf('https')]));
  await restartAll('both', 'http');
  for (const line of (await leasectl('http', 'member', 'list')).trim().split('\n')) {
    const [id = '', , name] = line.split(', ');
    const port = places.find((place) => place.name === name)?.peerPort;
    await leasectl('http', 'member', 'update', id, `--peer-urls=https://127.0.0.1:${port}`);
  }
  await restartAll('https', 'https');
  // A put may be answered before the last member has published its new URL.
  await insist(async () => expect(await leasectl('https', 'member', 'list')).not.toContain('http://'));
  const plain = new Client({ endpoints: endpointsOf('http'), timeout: '1s' });
  await expect(plain.get('app/0')).rejects.toThrow();
  plain.close();

  for (const words of usersAsTyped()) {
    const asks = words.startsWith('user add') ? ['--interactive=false'] : [];
    await leasectl('https', ...words.split(' '), ...asks);
  }
  const nobody = new Client({ endpoints: endpointsOf('https'), timeout: '1s', tls });
  await expect(nobody.get('app/put/0')).rejects.toThrow('user name is empty');
  nobody.close();
  await load.end();
});

const password = 'everybody';

/** The commands of the page for operators that make users and let them count. */
function usersAsTyped(): readonly string[] {
  const page = readFileSync(new URL('../../docs/operate/authentication.md', import.meta.url), 'utf8');
  const [, typed = ''] = /```\n(leasectl user add root [^`]*auth enable)/.exec(page) ?? [];
  const commands = typed.split(/\n|&&/).map((line) => line.replace(/#.*/, '').trim());
  return commands.filter((line) => line !== '').map((line) => line.replace(/^leasectl /, ''));
}

/** Puts and kept leases of one client. */
class Load {
  readonly #client: Client;
  readonly #leases: readonly Lease[];
  readonly #acknowledged: string[] = [];
  #ends = false;
  readonly #puts: Promise<void>;

  private constructor(client: Client, leases: readonly Lease[]) {
    this.#client = client;
    this.#leases = leases;
    this.#puts = this.#put();
  }

  static async on(client: Client): Promise<Load> {
    const leases = await Promise.all(Array.from({ length: 20 }, () => client.lease({ ttl: '30s' })));
    await Promise.all(leases.map((lease, n) => lease.put(`app/kept/${n}`, '')));
    return new Load(client, leases);
  }

  async #put(): Promise<void> {
    for (let n = 0; !this.#ends; n++) {
      const key = `app/put/${n}`;
      await this.#client.put(key, '').then(
        () => this.#acknowledged.push(key),
        () => undefined,
      );
      await pause(5);
    }
  }

  /** Nothing acknowledged is lost, and no lease. */
  async end(): Promise<void> {
    const enough = this.#acknowledged.length + 20;
    await until(() => this.#acknowledged.length > enough, 'puts go on', 60_000);
    this.#ends = true;
    await this.#puts;
    const keys = new Set((await this.#client.list({ prefix: 'app/' })).items.map(({ keyText }) => keyText));
    expect(this.#acknowledged.filter((key) => !keys.has(key))).toEqual([]);
    expect([...keys].filter((key) => key.startsWith('app/kept/'))).toHaveLength(this.#leases.length);
    expect(this.#leases.filter((lease) => !lease.held())).toEqual([]);
  }
}

test('npm start --tls prints commands that work', { timeout: 60_000 }, async () => {
  const [port = 0] = await freePorts(1);
  const said: string[] = [];
  const stop = new AbortController();
  let serves = (): void => undefined;
  const served = new Promise<void>((resolve) => {
    serves = resolve;
  });
  const plain = (text: string): string => text;
  const argv = ['--tls', '--members=1', `--base-port=${port}`, `--data-dir=${home}/data`];
  const ended = start(argv, {
    memberProgram: ourProgram,
    toolCommand: 'leasectl',
    say: (line) => {
      said.push(line);
      if (line.startsWith('Ctrl-C')) serves();
    },
    complain: (line) => void said.push(line),
    paint: { bold: plain, dim: plain, green: plain, red: plain },
    stop: stop.signal,
    stopNow: stop.signal,
    started: (cluster) => onTestFinished(() => cluster.kill()),
  });
  await Promise.race([served, ended]);
  const printed =
    said
      .find((line) => line.includes('endpoint status'))
      ?.trim()
      .split(' ')
      .slice(1) ?? [];
  expect(await tool(printed)).toMatchObject({ code: 0, err: '' });
  expect((await tool([`--endpoints=127.0.0.1:${port}`, '--command-timeout=500ms', 'get', 'a'])).code).not.toBe(0);
  stop.abort();
  await ended;
});
