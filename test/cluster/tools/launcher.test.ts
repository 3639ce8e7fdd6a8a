/** `npm start` with fake members: its output, its errors, and that it leaves no process behind. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Cluster } from '../../../cluster/launcher/cluster.ts';
import { buildMemberFlags, checkPortsFree, layout, type MemberSpec } from '../../../cluster/launcher/layout.ts';
import { start } from '../../../cluster/launcher/start.ts';
import { readConfig } from '../../../src/server/config/config.ts';
import { tempDir } from '../../support/temp.ts';

let dir = '';
const clusters: Cluster[] = [];
beforeEach(() => {
  dir = tempDir('local-');
});
afterEach(() => {
  delete process.env['FAKE_MEMBER'];
  // A failed test must not leave its members behind.
  for (const cluster of clusters.splice(0)) cluster.kill();
});

/** A running launcher with its output. `interrupt` simulates Ctrl-C. */
class LauncherRun {
  readonly lines: string[] = [];
  readonly ended: Promise<number>;
  readonly #stop = new AbortController();
  readonly #stopNow = new AbortController();
  #onLine: () => void = () => {};

  constructor(argv: readonly string[], mode = '') {
    process.env['FAKE_MEMBER'] = mode;
    const record = (line: string): void => {
      this.lines.push(line);
      this.#onLine();
    };
    const plain = (text: string): string => text;
    this.ended = start(argv, {
      memberProgram: fileURLToPath(new URL('fake-member.mjs', import.meta.url)),
      toolCommand: 'leasectl',
      log: record,
      logError: (line) => record(`! ${line}`),
      colors: { bold: plain, dim: plain, green: plain, red: plain },
      stop: this.#stop.signal,
      stopNow: this.#stopNow.signal,
      onStarted: (cluster) => void clusters.push(cluster),
    });
  }
  interrupt(): void {
    (this.#stop.signal.aborted ? this.#stopNow : this.#stop).abort();
  }
  /** Resolves once an output line contains `text`. */
  async waitForOutput(text: string): Promise<void> {
    while (!this.lines.some((line) => line.includes(text))) {
      await new Promise<void>((resolve) => {
        this.#onLine = resolve;
      });
    }
  }
}

/** Returns a base port whose three pairs of ports are free. */
async function freeBasePort(): Promise<number> {
  for (;;) {
    const server = createServer();
    const base = await listen(server, 0);
    await new Promise((resolve) => server.close(resolve));
    if (base < 65_000 && (await checkPortsFree(layout({ members: 3, basePort: base, dataDir: dir }))) === undefined) {
      return base;
    }
  }
}
function listen(server: Server, port: number): Promise<number> {
  return new Promise((resolve) =>
    server.listen(port, '127.0.0.1', () => {
      const address = server.address();
      resolve(typeof address === 'object' && address !== null ? address.port : 0);
    }),
  );
}
const readPid = (name: string): number => Number(readFileSync(join(dir, name, 'pid'), 'utf8'));
function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

/** A flag of the first member. */
function flagOf(layouts: readonly MemberSpec[], flag: string): string | undefined {
  const [first] = layouts;
  const given = first === undefined ? [] : buildMemberFlags(first, layouts);
  return given.find((one) => one.startsWith(`--${flag}=`))?.slice(flag.length + 3);
}

describe('layout', () => {
  it('uses the default ports, or ports derived from a base port', () => {
    const ports = (basePort: number | undefined) =>
      layout({ members: 3, basePort, dataDir: 'd' }).map((p) => [p.clientPort, p.peerPort]);
    expect(ports(undefined)).toEqual([
      [2379, 2380],
      [22379, 22380],
      [32379, 32380],
    ]);
    expect(ports(5000)).toEqual([
      [5000, 5001],
      [5010, 5011],
      [5020, 5021],
    ]);
    expect(layout({ members: 5, basePort: undefined, dataDir: 'd' })[4]).toMatchObject({
      clientPort: 52379,
      logFile: join('d', 'n5.log'),
    });
  });

  it('reuses the stored ports, and passes --peer-dial if they change', () => {
    const lastTime = { peerPorts: [5001, 5011, 5021] };
    const again = layout({ members: 3, basePort: undefined, dataDir: 'd', existing: lastTime });
    expect(again.map((member) => member.clientPort)).toEqual([5000, 5010, 5020]);
    expect(flagOf(again, 'peer-dial')).toBeUndefined();
    const moved = layout({ members: 3, basePort: 6000, dataDir: 'd', existing: lastTime });
    expect(flagOf(moved, 'listen-peer-urls')).toBe('http://127.0.0.1:6001');
    expect(flagOf(moved, 'initial-cluster')).toBe(flagOf(again, 'initial-cluster'));
    expect(flagOf(moved, 'peer-dial')).toBe('n2=http://127.0.0.1:6011,n3=http://127.0.0.1:6021');
    // Without a stored member list, --peer-dial is always passed.
    const unlisted = layout({ members: 3, basePort: 6000, dataDir: 'd', existing: { peerPorts: undefined } });
    expect(flagOf(unlisted, 'peer-dial')).toBe('n2=http://127.0.0.1:6011,n3=http://127.0.0.1:6021');
  });

  it('generates a valid member configuration', () => {
    const layouts = layout({ members: 3, basePort: undefined, dataDir: 'd' });
    for (const member of layouts) {
      const read = readConfig(buildMemberFlags(member, layouts), {});
      expect(read).toMatchObject({ type: 'run', config: { name: member.name, dataDir: member.dataDir, warnings: [] } });
    }
  });
});

describe('start', () => {
  it('prints the leader and sample commands, stops on Ctrl-C, and reuses the data', {
    tags: ['slow'],
  }, async () => {
    const base = await freeBasePort();
    const argv = [`--base-port=${base}`, `--data-dir=${dir}`];
    for (let round = 0; round < 2; round++) {
      const started = new LauncherRun(argv);
      await started.waitForOutput('Ctrl-C stops everything.');
      const text = started.lines.join('\n');
      expect(text).toMatch(new RegExp(`3 members serve after [\\d.]+ s\n +n1 +http://127.0.0.1:${base} +leader`));
      expect(text).toContain(
        `etcdctl --endpoints=127.0.0.1:${base},127.0.0.1:${base + 10},127.0.0.1:${base + 20} lease grant 60`,
      );
      expect(text).toContain('the cluster is ready');
      expect(text).toContain('try:\n  leasectl ');
      const pids = ['n1', 'n2', 'n3'].map(readPid);
      expect(pids.map(isAlive)).toEqual([true, true, true]);
      expect(text.match(/(?<= pid )\d+/g)).toEqual(pids.map(String));
      started.interrupt();
      expect(await started.ended).toBe(0);
      expect(pids.map(isAlive)).toEqual([false, false, false]);
    }
    expect(readFileSync(join(dir, 'n3.log'), 'utf8')).toBe('member n3 starts fresh\nmember n3 finds its data\n');
  });

  describe('when a member exits', { tags: ['posix'] }, () => {
    async function launch() {
      const started = new LauncherRun([`--base-port=${await freeBasePort()}`, `--data-dir=${dir}`]);
      await started.waitForOutput('Ctrl-C stops everything.');
      return started;
    }

    /** Kills a member, and returns a function that runs the offered command in a shell. */
    async function kill(started: LauncherRun, name: string) {
      started.lines.length = 0;
      process.kill(readPid(name), 'SIGKILL');
      await started.waitForOutput('restart it with');
      const command = started.lines.at(-1).replace(/^.* with: /, '');
      return () => expect(spawnSync('sh', ['-c', command]).status).toBe(0);
    }

    it('it is reported in two lines, and the launcher exits when none is left', async () => {
      const started = await launch();
      await kill(started, 'n1');
      expect(started.lines).toEqual([
        '! n1 ended: signal SIGKILL; 2 of 3 members left',
        `!   restart it with: rm ${join(dir, 'n1.down')}`,
      ]);
      process.kill(readPid('n2'), 'SIGKILL');
      process.kill(readPid('n3'), 'SIGKILL');
      expect(await started.ended).toBe(1);
      expect(started.lines.at(-1)).toBe('! leasehold: no member is left');
      expect(existsSync(join(dir, 'n1.down'))).toBe(false);
    });

    it('two stay down until their commands are run, also in a folder that needs quotes', async () => {
      dir = join(dir, "it's mine");
      const started = await launch();
      await kill(started, 'n1');
      for (let round = 0; round < 2; round++) {
        const restart = await kill(started, 'n2');
        expect(started.lines[1]).toContain('no quorum');
        restart();
        await expect.poll(() => started.lines.at(-1)).toMatch(/^n2 restarted: pid \d+; 2 of 3 members run$/);
        await expect.poll(() => started.lines.at(-1).includes(`pid ${readPid('n2')};`)).toBe(true);
      }
      expect(isAlive(readPid('n1'))).toBe(false);
      started.interrupt();
      expect(await started.ended).toBe(0);
      expect([isAlive(readPid('n2')), existsSync(join(dir, 'n1.down'))]).toEqual([false, false]);
    });

    it('one that fails at its restart is reported with a readable log, and stays down', async () => {
      const started = await launch();
      const restart = await kill(started, 'n2');
      process.env['FAKE_MEMBER'] = 'die';
      restart();
      await expect.poll(() => started.lines.join('\n')).toMatch(/n2 ended: exit code 3.*restart it with/s);
      expect(started.lines).toContain('!     error: the disk failed {"file":"wal"}');
      expect(existsSync(join(dir, 'n2.down'))).toBe(true);
      started.interrupt();
      await started.ended;
      expect(clusters.at(-1).members[1].exits).toEqual(['SIGKILL', '3']);
    });

    it('it is not restarted if its data was deleted too', async () => {
      const started = await launch();
      const restart = await kill(started, 'n2');
      rmSync(join(dir, 'n2'), { recursive: true });
      restart();
      await expect.poll(() => started.lines.at(-1)).toContain('n2 cannot restart');
      started.interrupt();
      expect(await started.ended).toBe(0);
    });
  });

  it('passes the flags for recovery and revisions to the members', async () => {
    const flags = ['--recovery-wait=0', '--bump-revision-if-new=false'];
    const started = new LauncherRun([
      `--base-port=${await freeBasePort()}`,
      `--data-dir=${dir}`,
      '--members=1',
      ...flags,
    ]);
    await started.waitForOutput('Ctrl-C stops everything.');
    const { config } = readConfig(clusters.at(-1).members[0].flags, {});
    expect(config).toMatchObject({ recoveryWaitMs: 0, bumpRevisionIfNew: false });
    started.interrupt();
    expect(await started.ended).toBe(0);
  });

  it('exits if a member dies during startup', async () => {
    const base = await freeBasePort();
    const started = new LauncherRun([`--base-port=${base}`, `--data-dir=${dir}`], 'die');
    expect(await started.ended).toBe(1);
    const text = started.lines.join('\n');
    expect(text).toContain('! leasehold: n2 ended (exit code 3) before it served');
    expect(text).toContain('!     something is wrong');
    expect(clusters.at(-1)?.members.map((member) => member.running)).toEqual([false, false, false]);
  });

  it('a second Ctrl-C kills members that do not stop', async () => {
    const base = await freeBasePort();
    const started = new LauncherRun([`--base-port=${base}`, `--data-dir=${dir}`], 'stubborn');
    await started.waitForOutput('Ctrl-C stops everything.');
    started.interrupt();
    await started.waitForOutput('stopping');
    started.interrupt();
    await started.ended;
    expect(['n1', 'n2', 'n3'].map(readPid).map(isAlive)).toEqual([false, false, false]);
  });

  it('a port conflict is reported in one line, and nothing is started', async () => {
    const base = await freeBasePort();
    const other = createServer();
    await listen(other, base + 11);
    const started = new LauncherRun([`--base-port=${base}`, `--data-dir=${join(dir, 'd')}`]);
    expect(await started.ended).toBe(1);
    expect(started.lines).toEqual([
      `! leasehold: port ${base + 11} (peer port of n2) is in use; stop what listens there, or choose others with --base-port`,
    ]);
    await new Promise((resolve) => other.close(resolve));
  });

  it.each([
    [['--memers=3'], 2, 'unknown flag --memers (did you mean --members?); see npm start -- --help'],
    [['--members=2'], 2, '--members: "2" is not 1, 3 or 5'],
    [['--base-port=x'], 2, '--base-port: "x" is not a port from 1 to 65494'],
    [['--base-port'], 2, '--base-port needs a value'],
    [['--data-dir='], 2, '--data-dir: is empty; name a directory, as in --data-dir=data'],
    [['now'], 2, '"now" is not a flag, and a command must follow --; see npm start -- --help'],
    [['--'], 2, 'no command follows --'],
    [['--recovery-wait=soon'], 2, '--recovery-wait: "soon" is not 0 or a duration such as 15s'],
    [['--bump-revision-if-new=no'], 2, '--bump-revision-if-new: "no" is neither true nor false'],
    [['--tls', '--', 'node'], 2, '--tls: a temporary cluster has no TLS; leave out the flag or the command'],
    [
      ['--data-dir=d', '--', 'node'],
      2,
      '--data-dir: a temporary cluster keeps no data; leave out the flag or the command',
    ],
    [
      ['--base-port=4000', '--', 'node'],
      2,
      '--base-port: a temporary cluster uses free ports; leave out the flag or the command',
    ],
    [
      ['--', 'no-such-program'],
      127,
      'cannot run "no-such-program": there is no such program; check its name and the PATH',
    ],
    [
      ['--', 'npm test'],
      127,
      'cannot run "npm test": there is no such program; do not quote the command with its arguments',
    ],
  ])('%j', async (argv, code, line) => {
    const started = new LauncherRun(argv);
    expect(await started.ended).toBe(code);
    expect(started.lines).toEqual([`! leasehold: ${line}`]);
  });

  it('fails if the data directory or one of its parents is a file', async () => {
    const base = await freeBasePort();
    writeFileSync(join(dir, 'file'), '');
    const started = new LauncherRun([`--base-port=${base}`, `--data-dir=${join(dir, 'file')}`]);
    expect(await started.ended).toBe(1);
    expect(started.lines).toEqual([
      `! leasehold: --data-dir: ${join(dir, 'file')} is not a directory; choose another path`,
    ]);
    const below = join(dir, 'file', 'below');
    const again = new LauncherRun([`--base-port=${base}`, `--data-dir=${below}`]);
    expect(await again.ended).toBe(1);
    expect(again.lines).toEqual([
      `! leasehold: --data-dir: ${below} cannot be created: ${join(dir, 'file')} is not a directory`,
    ]);
  });
});
