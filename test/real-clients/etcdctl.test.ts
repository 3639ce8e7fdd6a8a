/**
 * Runs the stock etcdctl 3.4 against three-member clusters of leasehold and etcd. Output and exit codes must match,
 * except for IDs, ports and times. Skipped if Debian's packages are missing.
 *
 * Not compared: `check perf` and `check datascale`, which take a minute and depend on the host, and `snapshot restore`,
 * which is offline.
 * @module-tag slow
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { Target } from '../support/etcd-cluster.ts';
import { tempDir } from '../support/temp.ts';
import { etcdctl, Mask, type Run, RunningCommand } from './run-etcdctl.ts';
import { checkPackages, debian, startBoth } from './targets.ts';

const { 'etcd-server': server, 'etcd-client': client } = debian;
const skipReason = checkPackages({ 'etcd-server': server, 'etcd-client': client });

let targets: Awaited<ReturnType<typeof startBoth>> | undefined;

beforeAll(async () => {
  if (skipReason === undefined) targets = await startBoth();
});

afterAll(async () => {
  await targets?.ours.stop();
  await targets?.etcd.stop();
});

beforeEach(({ skip }) => {
  if (skipReason !== undefined) skip(skipReason);
});

const ours = (): Target => (targets as NonNullable<typeof targets>).ours;
const etcd = (): Target => (targets as NonNullable<typeof targets>).etcd;

/** One of the two clusters under comparison. */
class EtcdctlRunner {
  readonly #target: Target;
  readonly mask: Mask;
  #next = 0;
  /**
   * Whether commands rotate through the members. This is off for etcd, whose lease list is local to a member and may
   * lag.
   */
  readonly #roundRobin: boolean;
  /** The lease of the last `lease grant`. */
  lease = '';

  constructor(target: Target, roundRobin: boolean) {
    this.#target = target;
    this.#roundRobin = roundRobin;
    this.mask = new Mask(Object.fromEntries(target.endpoints.map((endpoint, i) => [endpoint, `<member ${i}>`])));
  }

  get endpoint(): string {
    const index = this.#roundRobin ? this.#next++ : 0;
    return this.#target.endpoints[index % 3] as string;
  }

  get all(): string {
    return this.#target.endpoints.join(',');
  }

  async run(line: string | readonly string[], input = '', endpoints = this.endpoint): Promise<Run> {
    const words = typeof line === 'string' ? line.split(' ') : line;
    const run = await etcdctl(
      endpoints,
      words.map((word) => word.replaceAll('$L', this.lease)),
      input,
    );
    this.lease = /^lease ([0-9a-f]{14,16}) granted/.exec(run.out)?.[1] ?? this.lease;
    return run;
  }

  /**
   * Runs a script and returns its masked output. Remaining TTLs are masked too, because they may differ by a second.
   */
  async transcript(script: readonly (string | readonly [string | readonly string[], string])[]): Promise<string[]> {
    const lines: string[] = [];
    for (const step of script) {
      const [line, input] = typeof step === 'string' ? [step, ''] : step;
      const { out, code } = await this.run(line, input);
      const masked = this.mask.apply(out).replace(/remaining\(<time>\)|"ttl":\d+/g, 'remaining');
      lines.push(`$ ${typeof line === 'string' ? line : line.join(' ')} ${input}\n${masked}exit ${code}`);
    }
    return lines;
  }
}

async function expectSame(observe: (runner: EtcdctlRunner) => Promise<unknown>): Promise<unknown> {
  const [one, other] = await Promise.all([
    observe(new EtcdctlRunner(ours(), true)),
    observe(new EtcdctlRunner(etcd(), false)),
  ]);
  expect(one).toEqual(other);
  return one;
}

const leaseScript = [
  'lease grant 60',
  'put foo bar --lease=$L',
  'put other x',
  'lease timetolive $L',
  'lease timetolive $L --keys',
  'lease keep-alive --once $L',
  'lease keep-alive --once $L -w json',
  'lease list',
  'lease list -w json',
  'lease list -w fields',
  'lease timetolive $L --keys -w json',
  'get foo',
  'get foo -w fields',
  'get --prefix f --keys-only',
  'get foo --print-value-only',
  'put foo baz --ignore-lease',
  'put foo --ignore-value --lease=$L',
  'put foo qux --prev-kv --lease=$L',
  'put foo x --ignore-lease --lease=$L',
  'put missing --ignore-value',
  'put nolease x --lease=7',
  'lease revoke $L',
  'get foo',
  'get other',
  'lease revoke $L',
  'lease timetolive $L --keys',
  'lease timetolive $L -w json',
  'lease keep-alive --once $L',
  'lease list',
  'lease grant 0',
  'lease grant 1 -w json',
  'lease grant x',
  'lease revoke nonsense',
  'lease timetolive 123456789 --keys',
  'lease grant 9000000001',
  'del other --prev-kv',
  'del other',
];

const keyScript = [
  'put k/a 1',
  'put k/b 2 -w json',
  'put k/a 3 --prev-kv -w json',
  'put k/c 4 -w fields',
  'get k/a -w json',
  'get k/a -w fields',
  'get k/ --prefix -w json',
  'get k/ --prefix --keys-only -w json',
  'get k/ --prefix --limit=1 -w json',
  'get k/ --prefix --order=DESCEND --sort-by=MODIFY',
  'get k/ --prefix --order=ASCEND --sort-by=VERSION',
  'get k/ --prefix --order=ASCEND --sort-by=CREATE',
  'get k/ --prefix --order=DESCEND --sort-by=VALUE --print-value-only',
  'get k/ --prefix --order=sideways',
  'get k/b k/z',
  'get k/b --from-key --limit=1',
  'get k/a --rev=2',
  'get k/a --rev=1000000',
  'get k/a --consistency=s',
  'get k/a --consistency=q',
  'get missing',
  'get k/a --hex',
  'get',
  'put k/a',
  'del k/b k/c --range --prev-kv -w json',
  'del k/ --prefix --prev-kv',
  'del nothing -w fields',
  'del k/ --prefix --from-key',
];

const txn = (input: string, flags = ''): readonly [readonly string[], string] => [`txn${flags}`.split(' '), input];

const txnScript = [
  'put t/a 1',
  txn('value("t/a") = "1"\n\nput t/a 2\nget t/a\n\nput t/b 1\n\n'),
  txn('value("t/a") = "1"\n\nput t/a 3\n\nput t/b 1\nget t/b\ndel t/b --prev-kv\n\n'),
  txn(
    'version("t/a") > "1"\ncreate("t/none") = "0"\nmod("t/a") > "0"\n\nget t/ --prefix --keys-only\n\n\n',
    ' -w json',
  ),
  txn('version("t/a") = "0"\n\nget t/a\n\nget t/b\n\n', ' -w fields'),
  txn('value("t/a") < "1"\n\n\nget t/a\n\n', ' -w simple'),
  txn('\n\nput t/a 1\nput t/a 2\n\n\n'),
  txn('\nput t/x 1 --lease=7\n\n\n'),
  txn('nonsense\n\nput t/a 1\n\n\n'),
  'get t/ --prefix',
];

test('leases: the same output and exit codes', async () => {
  await expectSame((runner) => runner.transcript(leaseScript));
});

test('keys: every option of put, get and del, in every format', async () => {
  await expectSame((runner) => runner.transcript(keyScript));
});

test('transactions, from standard input', async () => {
  await expectSame((runner) => runner.transcript(txnScript));
});

test('a lease is kept alive until the command is interrupted, and expires soon after', async () => {
  const seen = await expectSame(async (runner) => {
    await runner.run('lease grant 2');
    await runner.run('put kept x --lease=$L');
    const keepAlive = new RunningCommand(runner.endpoint, ['lease', 'keep-alive', runner.lease]);
    await keepAlive.waitForOutput(/(keepalived with TTL\(2\)\n(.|\n)*){4}/);
    const kept = await runner.run('get kept');
    await keepAlive.interrupt();
    for (let tries = 0; (await runner.run('get kept')).out !== '' && tries < 100; tries++) await pause(50);
    return [kept, runner.mask.apply(keepAlive.out.split('\n')[0] ?? ''), await runner.run('get kept')];
  });
  expect(JSON.stringify(seen)).toContain('kept\\nx');
});

test('watches: start revision, prefix, previous values, commands and interactive mode', async () => {
  await expectSame(async (runner) => {
    const first = await runner.run('put w/a 1 -w json');
    const revision = Number(/"revision":(\d+)/.exec(first.out)?.[1]);
    await runner.run('lease grant 60');
    await runner.run('put w/b 2 --lease=$L');
    await runner.run('put w/c 2 --lease=$L');
    await runner.run('lease revoke $L');
    await runner.run('put w/end x');
    const endpoint = runner.endpoint;
    const watches: Record<string, readonly string[]> = {
      prefix: ['watch', 'w/', '--prefix', `--rev=${revision}`, '--prev-kv'],
      json: ['watch', 'w/', '--prefix', `--rev=${revision}`, '-w', 'json'],
      fields: ['watch', 'w/', '--prefix', `--rev=${revision + 1}`, '-w', 'fields'],
      range: ['watch', 'w/b', 'w/f', `--rev=${revision}`],
      run: [
        'watch',
        'w/b',
        'w/f',
        `--rev=${revision}`,
        '--',
        'sh',
        '-c',
        'env | grep ^ETCD_WATCH | grep -v REVISION | sort',
      ],
    };
    const seen: Record<string, string> = {};
    for (const [name, args] of Object.entries(watches)) {
      const watch = new RunningCommand(endpoint, args);
      // Wait for the last event, or for the command that it triggers.
      await watch.waitForOutput(name === 'run' ? /ETCD_WATCH_KEY="w\/end"\nETCD_WATCH_VALUE="x"\n/ : /w\/end|dy9lbmQ=/);
      await watch.waitForOutput(/x\n|eA==|"x"/);
      seen[name] = runner.mask.apply((await watch.interrupt()).out);
    }
    const interactive = new RunningCommand(endpoint, ['watch', '-i']);
    interactive.write(`watch w/a --rev=${revision}\n`);
    await interactive.waitForOutput('PUT\nw/a\n1\n');
    interactive.write('progress\n');
    await interactive.waitForOutput(/progress notify: \d+/);
    interactive.write('nonsense\n');
    interactive.child.stdin.end();
    seen['interactive'] = runner.mask.apply((await interactive.ended).out).replace(/notify: \d+/, 'notify');
    return seen;
  });
});

test('compaction: reads and watches before and after the compacted revision', async () => {
  await expectSame(async (runner) => {
    const parseRevision = ({ out }: Run): number => Number(/"revision":(\d+)/.exec(out)?.[1]);
    const first = parseRevision(await runner.run('put c/a 1 -w json'));
    await runner.run('put c/a 2');
    await runner.run('del c/a');
    await runner.run('put c/a 3');
    const { out } = await runner.run(`compaction ${first + 2}`);
    const results = [
      out.replace(String(first + 2), '<revision>'),
      await runner.run(`get c/a --rev=${first + 1}`),
      await runner.run(`get c/a --rev=${first + 2}`),
      await runner.run('get c/a'),
      await runner.run(`compaction ${first + 2}`),
      await runner.run('compaction 1000000'),
      await runner.run('compaction x'),
      (await runner.run(`compaction ${first + 3} --physical`)).code,
    ];
    const watch = new RunningCommand(runner.endpoint, ['watch', 'c/a', `--rev=${first}`]);
    const ended = await watch.ended;
    return [results, ended.out.replace(/\d+/g, '#'), ended.code];
  });
});

test('alarms: listing, rejected requests and disarming', async () => {
  await expectSame(async (runner) => {
    const raised = await fetch(`http://${runner.endpoint}/v3/maintenance/alarm`, {
      method: 'POST',
      body: '{"action":"ACTIVATE","memberID":"5","alarm":"NOSPACE"}',
    });
    const seen = [
      raised.status,
      await runner.run('alarm list'),
      await runner.run('put alarmed x'),
      await runner.run('lease grant 60'),
    ];
    seen.push(await runner.run('del alarmed'), await runner.run('get alarmed'), await runner.run('endpoint health'));
    seen.push(await runner.run('alarm disarm'), await runner.run('alarm list'), await runner.run('put alarmed x'));
    return seen.map((each) => (typeof each === 'number' ? each : [runner.mask.apply(each.out), each.code]));
  });
});

test('locks: holding, waiting and releasing', async () => {
  await expectSame(async (runner) => {
    const holder = new RunningCommand(runner.endpoint, ['lock', 'mutex', '--ttl=5']);
    await holder.waitForOutput(/^mutex\/[0-9a-f]+\n/);
    const waiter = new RunningCommand(runner.endpoint, [
      'lock',
      'mutex',
      'sh',
      '-c',
      'echo "$ETCD_LOCK_KEY $ETCD_LOCK_REV"; exit 3',
    ]);
    for (
      let tries = 0;
      (await runner.run('get mutex --prefix --keys-only')).out.trim().split('\n\n').length < 2 && tries < 100;
    ) {
      tries++;
    }
    const before = waiter.out;
    const held = await holder.interrupt();
    const { out, code } = await waiter.ended;
    const left = await runner.run('get mutex --prefix');
    return [/^mutex\/[0-9a-f]+\n$/.test(held.out), held.code, before, /^mutex\/[0-9a-f]+ \d+\n/.test(out), code, left];
  });
});

test('elections: a leader, a candidate, an observer', async () => {
  await expectSame(async (runner) => {
    const observer = new RunningCommand(runner.endpoint, ['elect', 'scheduler', '-l']);
    const one = new RunningCommand(runner.endpoint, ['elect', 'scheduler', 'one']);
    await one.waitForOutput(/^scheduler\/[0-9a-f]+\none\n/);
    await observer.waitForOutput('one\n');
    const two = new RunningCommand(runner.endpoint, ['elect', 'scheduler', 'two']);
    await pause(300);
    const before = two.out;
    await one.interrupt();
    await two.waitForOutput(/^scheduler\/[0-9a-f]+\ntwo\n/);
    await observer.waitForOutput('two\n');
    await two.interrupt();
    const watched = await observer.interrupt();
    return [before, watched.out.replace(/scheduler\/[0-9a-f]+/g, '<key>'), await runner.run('get scheduler --prefix')];
  });
});

test('members and endpoints: lists, health, status, hashes', async () => {
  await expectSame(async (runner) => {
    const list = (await runner.run('member list', '', runner.all)).out
      .trim()
      .split('\n')
      .map((line) => line.replace(/^[0-9a-f]+, |http:\/\/127\.0\.0\.1:\d+/g, ''))
      .sort();
    const formats = await Promise.all(
      ['table', 'json', 'fields'].map(async (format) =>
        (await runner.run(`member list -w ${format}`)).out
          .replace(/\b\d{4,}\b|\b[0-9a-f]{9,16}\b/g, '#')
          .replace(/"raft_term":\d+|"RaftTerm" : \d+/g, 'raft term')
          .replace(/ +|-+/g, ' ')
          .replace(/n[123]/g, 'n'),
      ),
    );
    const health = async (args: string): Promise<string> => {
      const { out, code } = await runner.run(args, '', runner.all);
      return `${runner.mask.apply(out).trim().split('\n').sort().join('\n')} exit ${code}`;
    };
    const hashes = (await runner.run('endpoint hashkv', '', runner.all)).out.trim().split('\n');
    const status = await runner.run('endpoint status', '', runner.all);
    return {
      list,
      formats,
      health: [await health('endpoint health'), await health('endpoint health --cluster')],
      hashes: [hashes.length, new Set(hashes.map((line) => line.split(', ')[1])).size],
      leaders: status.out.split('\n').filter((line) => line.split(', ')[4] === 'true').length,
      alarms: await runner.run('alarm list'),
    };
  });
});

test('per-endpoint commands accept URLs', async () => {
  const endpoints = ours().endpoints.map((endpoint) => `http://${endpoint}`);
  const all = endpoints.join(',');
  const one = endpoints[0] as string;
  const names = (out: string): string[] => [...out.matchAll(/^http:\/\/[^, ]+/gm)].map(([name]) => name).sort();
  for (const [given, args] of [
    [all, ['endpoint', 'status']],
    [one, ['endpoint', 'status', '--cluster']],
    [all, ['endpoint', 'hashkv']],
    [one, ['endpoint', 'hashkv', '--cluster']],
    [all, ['endpoint', 'health']],
    [one, ['endpoint', 'health', '--cluster']],
  ] as const) {
    const { out, code } = await etcdctl(given, args);
    expect(code, out).toBe(0);
    expect(names(out), args.join(' ')).toEqual([...endpoints].sort());
  }
  expect(names((await etcdctl(one, ['endpoint', 'status'])).out)).toEqual([one]);
});

test('defrag and snapshot save work, and etcdctl reads a leasehold snapshot', async () => {
  const folder = tempDir();
  await expectSame(async (runner) => {
    const file = join(folder, runner.endpoint.replace(/\D/g, ''));
    await runner.run('put kept x');
    const defrags = await runner.run('defrag', '', runner.all);
    const saved = await runner.run(`snapshot save ${file}`);
    // The file consists of whole sectors, followed by their SHA-256.
    const bytes = readFileSync(file);
    const sum = createHash('sha256').update(bytes.subarray(0, -32)).digest();
    return [
      runner.mask.apply(defrags.out).split('\n').sort(),
      defrags.code,
      [saved.out.replaceAll(file, '<file>'), saved.code],
      [bytes.length % 512, sum.equals(bytes.subarray(-32))],
      await runner.run('snapshot save', ''),
      (await runner.run(`snapshot save ${file}`, '', runner.all)).code,
    ];
  });
  const own = join(folder, 'own');
  await etcdctl(ours().endpoints[0] as string, ['snapshot', 'save', own]);
  expect(await etcdctl(ours().endpoints[0] as string, ['snapshot', 'status', own])).toMatchObject({ code: 0 });
});

test('move-leader: to a follower, to an unknown member, and through a follower', async () => {
  await expectSame(async (runner) => {
    const status = (await runner.run('endpoint status -w json', '', runner.all)).out;
    const members = JSON.parse(status.replace(/("(?:member_id|leader)":)(\d+)/g, '$1"$2"')) as {
      readonly Endpoint: string;
      readonly Status: { readonly header: { readonly member_id: string }; readonly leader: string };
    }[];
    const leaderStatus = members.find(({ Status }) => Status.header.member_id === Status.leader);
    const followerStatus = members.find(({ Status }) => Status.header.member_id !== Status.leader);
    if (leaderStatus === undefined || followerStatus === undefined) throw new Error(status);
    const hex = (id: string): string => BigInt(id).toString(16);
    const target = hex(followerStatus.Status.header.member_id);
    const seen = [
      await runner.run('move-leader 1234', '', leaderStatus.Endpoint),
      await runner.run(`move-leader ${target}`, '', followerStatus.Endpoint),
      await runner.run('move-leader', '', leaderStatus.Endpoint),
      await runner.run(`move-leader ${target}`, '', runner.all),
    ];
    return seen.map(({ out, code }) => [
      runner.mask
        .apply(out.replaceAll(target, '<target>').replaceAll(hex(leaderStatus.Status.leader), '<leader>'))
        .replace(/<member \d>/, '<member>'),
      code,
    ]);
  });
});

test('make-mirror: from leasehold to etcd and back', async () => {
  const [from, to] = [ours().endpoints[0] as string, etcd().endpoints[0] as string];
  for (const [source, target, prefix] of [
    [from, to, 'mirror/one/'],
    [to, from, 'mirror/other/'],
  ] as const) {
    for (const name of ['a', 'b', 'c']) await etcdctl(source, ['put', prefix + name, name]);
    const mirror = new RunningCommand(source, ['make-mirror', `--prefix=${prefix}`, target]);
    const mirrored = async (): Promise<string> => (await etcdctl(target, ['get', '--prefix', prefix])).out;
    for (let tries = 0; !(await mirrored()).includes(`${prefix}c`) && tries < 100; tries++) await pause(50);
    await etcdctl(source, ['put', `${prefix}d`, 'later']);
    await etcdctl(source, ['del', `${prefix}a`]);
    const expected = `${prefix}b\nb\n${prefix}c\nc\n${prefix}d\nlater\n`;
    for (let tries = 0; (await mirrored()) !== expected && tries < 100; tries++) await pause(50);
    expect(await mirrored()).toBe(expected);
    await mirror.interrupt();
  }
});

test.concurrent.each([0, 1, 2])(
  'a 2 s lease granted through member %i expires with its key within 2.5 s',
  async (i) => {
    const endpoint = ours().endpoints[i] as string;
    const lease = /^lease ([0-9a-f]{14,16})/.exec((await etcdctl(endpoint, ['lease', 'grant', '2'])).out)?.[1] ?? '';
    expect((await etcdctl(endpoint, ['put', `short${i}`, 'v', `--lease=${lease}`])).out).toBe('OK\n');
    expect((await etcdctl(endpoint, ['get', `short${i}`])).out).toBe(`short${i}\nv\n`);
    await pause(2_500);
    expect((await etcdctl(endpoint, ['get', `short${i}`])).out).toBe('');
    expect((await etcdctl(endpoint, ['lease', 'timetolive', lease])).out).toBe(`lease ${lease} already expired\n`);
  },
);
