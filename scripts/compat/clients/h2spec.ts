/**
 * The HTTP/2 conformance suite h2spec, with and without TLS. It cannot present a client certificate, so it starts its
 * own member.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { BackgroundProcess } from '../background.ts';
import type { Check, Client, Log } from '../client.ts';
import type { Cluster } from '../cluster.ts';
import { postJson } from '../gateway.ts';
import { goPrograms } from '../go-module.ts';

/** RFC 9113 §3.3 and §3.4 allow this; see docs/operate/networking.md. */
const allowedFailure = 'cleartext http2/3.5 Sends invalid connection preface';

export const h2spec: Client = {
  name: 'h2spec',
  version: '2.2.1',
  what: 'HTTP/2 and HPACK conformance, with and without TLS',
  members: 0,
  prepare: async () => {
    const folder = await goPrograms('h2spec', {
      requires: ['github.com/summerwind/h2spec@v2.2.1+incompatible'],
      programs: { h2spec: 'github.com/summerwind/h2spec/cmd/h2spec' },
    });
    return (cluster, log) => run(join(folder, 'h2spec'), cluster, log);
  },
};

async function run(program: string, { server, folder }: Cluster, log: Log): Promise<readonly Check[]> {
  const [plain, secure, peer] = await freePorts(3);
  const clientUrls = `http://127.0.0.1:${plain},https://127.0.0.1:${secure}`;
  const peerUrl = `http://127.0.0.1:${peer}`;
  const flags = [
    '--name=n1',
    '--auto-tls',
    `--data-dir=${join(folder, 'n1')}`,
    `--listen-client-urls=${clientUrls}`,
    `--advertise-client-urls=${clientUrls}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=n1=${peerUrl}`,
    // One case opens this many streams; etcd's default is 2^32 - 1.
    '--max-concurrent-streams=100',
  ];
  const suite = async (mode: string, ...args: readonly string[]): Promise<readonly Check[]> => {
    const report = join(folder, `${mode}.xml`);
    await new BackgroundProcess([program, '--strict', '-h', '127.0.0.1', '-P', '/version', '-j', report, ...args], log)
      .exited;
    return parseReport(readFileSync(report, 'utf8'), mode);
  };
  const member = new BackgroundProcess([...server.command, ...flags], log);
  try {
    await retry(() => postJson([`127.0.0.1:${plain}`], 'maintenance/status', {}), 60_000);
    const checks = [
      ...(await suite('tls', `--port=${secure}`, '--tls', '--insecure')),
      ...(await suite('cleartext', `--port=${plain}`)),
    ];
    return server.name === 'leasehold' ? [...checks, ...violations(checks)] : checks;
  } finally {
    await member.stop();
  }
}

/** Reads a JUnit report, in which a failed or skipped case has content. */
function parseReport(report: string, mode: string): readonly Check[] {
  const cases = [...report.matchAll(/<testcase package="(.*?)" classname="(.*?)".*?>(.*?)<\/testcase>/gs)];
  if (cases.length === 0) throw new Error('h2spec reported no test case');
  return cases.map(([, section, title, result = '']) => ({
    name: `${mode} ${section} ${title}`,
    ...(result === '' ? {} : { failed: result.trim() }),
  }));
}

/** The reference is the RFC, so a case must pass even if etcd fails it too. */
function violations(checks: readonly Check[]): readonly Check[] {
  const names = checks
    .filter(({ name, failed }) => failed !== undefined && name !== allowedFailure)
    .map(({ name }) => name);
  return names.length === 0 ? [] : [{ name: 'conforms to RFC 9113', failed: names.join('; ') }];
}
