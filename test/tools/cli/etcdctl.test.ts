/**
 * Compares the output and exit codes of leasectl and etcdctl 3.7, against both etcd 3.7 and leasehold. The deliberate
 * differences are described in `src/tools/cli/output/output.ts` and are not compared.
 * @module-tag slow
 */
import { execFile, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { leasectl } from '../../../src/tools/cli/leasectl.ts';
import { Fixture } from '../../server/api/wire-client.ts';
import { referenceEtcd } from '../../support/etcd-programs.ts';
import { RealEtcd } from '../../support/real-etcd.ts';
import { type CliResult, runLeasectl } from './run-leasectl.ts';

const program = join(dirname(referenceEtcd ?? ''), 'etcdctl');
const servers = referenceEtcd !== undefined && existsSync(program) ? ['etcd', 'leasehold'] : [];
if (servers.length === 0) {
  it('is not compared: etcdctl 3.7 is not built here', () => expect(referenceEtcd).toBeUndefined());
}

/** Runs etcdctl and strips its retry warnings, which contain random IDs. */
function etcdctl(endpoint: string, argv: readonly string[], input = ''): Promise<CliResult> {
  return new Promise((resolve) => {
    const options = { env: { PATH: process.env['PATH'] }, encoding: 'latin1' as const };
    const child = execFile(program, ['--endpoints', endpoint, ...argv], options, (error, out, err) => {
      const code = typeof error?.code === 'number' ? error.code : error === null ? 0 : -1;
      resolve({ code, out, err: err.replace(/^\{"level":"warn".*\n/gm, '') });
    });
    // Most commands read no input, and may have ended before it is written.
    child.stdin?.on('error', () => undefined).end(input);
  });
}

/** Masks values that vary between runs. */
function maskRun({ code, out, err }: CliResult): CliResult {
  const mask = (text: string): string =>
    text
      .replace(/\d[\dms.]*(ms|µs|Âµs|\ds)(?![a-z])/g, 'TIME')
      .replace(/remaining\(\d+s\)/g, 'remaining(Ns)')
      // Go adds this prefix to errors that etcd does not define.
      .replace(/rpc error: code = \w+ desc = /, '')
      .replace(/("ttl":|"TTL" : |"raft(?:Applied)?Index":|"Raft(?:Applied)?Index" : )\d+/g, '$1N');
  return { code, out: mask(out), err: mask(err) };
}

/** Splits at spaces. '' stands for an empty argument. */
const splitArgs = (line: string): readonly string[] => line.split(' ').map((word) => (word === "''" ? '' : word));

describe.each(servers)('against %s', (server) => {
  let endpoint = '';
  let stop = async (): Promise<void> => {};
  let lease = '';
  const theirs = (line: string, input = '') => etcdctl(endpoint, splitArgs(line), input);
  const ours = (line: string, input = '') => runLeasectl(['--endpoints', endpoint, ...splitArgs(line)], {}, input);
  /** Runs each line with both tools and compares the results. The lines must not change any state. */
  const expectSame = async (lines: readonly string[]): Promise<void> => {
    for (const line of lines) expect(maskRun(await ours(line)), line).toEqual(maskRun(await theirs(line)));
  };

  beforeAll(async () => {
    if (server === 'etcd') {
      const etcd = await RealEtcd.start();
      endpoint = etcd.address;
      stop = async () => etcd.stop();
    } else {
      const fixture = await Fixture.start();
      endpoint = `127.0.0.1:${fixture.port}`;
      stop = async () => fixture.stop();
    }
    lease = (await theirs('lease grant 9000000')).out.split(' ')[1] ?? '';
    await etcdctl(endpoint, ['put', 'k1', 'a"b<c>&\n\té']);
    await theirs(`put k2 v2 --lease=${lease}`);
  });
  afterAll(() => stop());

  it.each(['simple', 'json', 'fields', 'protobuf'])('reads, as %s', { timeout: 60_000 }, async (format) => {
    const lines = [
      'get k --prefix',
      'get k --prefix --keys-only --limit=1 --order=DESCEND --sort-by=MODIFY',
      `get '' --prefix --hex`,
      'get k2 --from-key --min-mod-rev=2',
      'get none --consistency=s',
      'lease timetolive 77',
      'lease list',
      'member list --hex',
      'alarm list',
    ];
    await expectSame(lines.map((line) => `${line} -w ${format}`));
    if (format !== 'protobuf') await expectSame([`lease timetolive ${lease} --keys -w ${format}`]);
    if (format === 'json' || format === 'fields') {
      await expectSame([`endpoint status -w ${format}`, `endpoint hashkv -w ${format}`]);
    }
  });

  it('health, renewals and server errors', { timeout: 60_000 }, async () => {
    await expectSame([
      'endpoint health',
      `lease keep-alive --once ${lease}`,
      `lease keep-alive --once ${lease} -w fields`,
      'lease keep-alive 12345',
      'lease keep-alive --once 12345',
      'lease revoke 12345',
      'put k v --lease=1234',
      "put '' v",
      'get a --rev=99999',
      'compact 99999',
      'member remove 77',
      'member promote 77',
      'user get nobody',
      'user grant-role nobody nothing',
      'role get nothing',
      'auth enable',
      'auth status',
      'downgrade validate 3',
      'downgrade cancel',
      'move-leader 77',
    ]);
  });

  it('users and roles', { timeout: 60_000 }, async () => {
    const setup = ['user add anna:pw', 'role add r', 'role grant-permission r readwrite one', 'user grant-role anna r'];
    const more = ['role grant-permission r read a/ --prefix', 'role grant-permission r write b c'];
    for (const line of [...setup, ...more, 'role grant-permission r read z --from-key']) await theirs(line);
    await expectSame([
      'user list',
      'user get anna --detail',
      'role get r',
      'role get r -w fields',
      'role get r -w json',
      'role list -w fields',
    ]);
  });

  it('writes', { timeout: 60_000 }, async () => {
    const lines = [
      'put w1 a',
      'put w1 b --prev-kv',
      'put w1 --ignore-value',
      'del w1 --prev-kv',
      'del w --prefix',
      'lease grant 100',
    ];
    for (const format of ['simple', 'json', 'fields']) {
      const noIds = (run: CliResult) =>
        run.out
          .replace(/\b\d{16,}\b|\b[0-9a-f]{16}\b|(?<="ID" ?: ?)\d+/g, 'ID')
          .replace(/evision":\d+|Revision" : \d+/g, 'N');
      const both: string[][] = [];
      for (const run of [theirs, ours]) {
        const outs: string[] = [];
        for (const line of lines) outs.push(noIds(await run(`${line} -w ${format}`)));
        both.push(outs);
      }
      expect(both[1], format).toEqual(both[0]);
    }
  });

  it('txns', { timeout: 60_000 }, async () => {
    const inputs = [
      'mod("k1") > "0"\nval("k2") = "v2"\n\nget k1\nget k --prefix --keys-only\n\nget none\n\n',
      'ver("k1") != "1"\n\nget k1\n\nget "k2"\n\n',
      '\n\n\n',
    ];
    for (const input of inputs) {
      for (const format of ['simple', 'json', 'fields', 'protobuf']) {
        expect(await ours(`txn -w ${format}`, input), input).toEqual(await theirs(`txn -w ${format}`, input));
      }
    }
    for (const input of ['', 'mod("k1" > "0"\n\n\n\n', 'what("k1") = "0"\n\n\n\n', '\nput\n\n\n']) {
      expect((await ours('txn', input)).code, input).toBe((await theirs('txn', input)).code);
    }
  });

  it('invalid command lines have the same exit codes', { timeout: 60_000 }, async () => {
    const lines = [
      'nosuch',
      'e',
      'get a --nosuch',
      '--nosuch',
      'get a --limit',
      'get a --limit=x',
      'get a --keys-only=maybe',
    ];
    lines.push('get a --command-timeout=x', 'get', 'put', 'lease grant x', 'lease revoke zz', 'get a -w bad', 'watch');
    lines.push(
      'get a --sort-by=foo',
      'get a --prefix --from-key',
      'del a b c',
      'compact x',
      'lock',
      'elect a',
      'member add',
    );
    for (const line of lines) expect((await ours(line)).code, line).toBe((await theirs(line)).code);
  });

  it.each(['simple', 'json', 'fields'])('watches, as %s', { timeout: 60_000 }, async (format) => {
    const rev = /"revision":(\d+)/.exec((await theirs('put watched old -w json')).out)?.[1] ?? '';
    for (const line of ['put watched new', 'del watched', 'put watchlast v', 'put watchover v']) await theirs(line);
    const argv = ['--endpoints', endpoint, ...`watch watch --prefix --prev-kv -w ${format} --rev=${rev}`.split(' ')];
    const marker = format === 'json' ? Buffer.from('watchover').toString('base64') : 'watchover';
    const upToMarker = (out: string): string | undefined => {
      const end = out.indexOf('\n', out.includes(marker) ? out.indexOf(marker) : out.length);
      return end < 0 ? undefined : out.slice(0, end);
    };
    const child = spawn(program, argv, { env: {} });
    let theirOut = '';
    const exited = new Promise((resolve) => child.once('exit', resolve));
    child.stdout.on('data', (bytes: Buffer) => {
      theirOut += bytes.toString('latin1');
      if (upToMarker(theirOut) !== undefined) child.kill('SIGINT');
    });
    await exited;
    const interrupt = new AbortController();
    let ourOut = '';
    const out = (text: string | Uint8Array): void => {
      ourOut += Buffer.from(text as string).toString('latin1');
      if (upToMarker(ourOut) !== undefined) setImmediate(() => interrupt.abort());
    };
    const host = { env: {}, interrupted: interrupt.signal, input: async () => Buffer.alloc(0) };
    await leasectl(argv, { ...host, sink: { out, err: () => {} } });
    expect(upToMarker(ourOut)).toBe(upToMarker(theirOut));
  });
});
