/** Runs a built program, and observes which code it loads. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../src/platform/free-ports.ts';
import { tempDir } from '../support/temp.ts';

export interface Observation {
  readonly stdout: string;
  /** Whether V8 has accepted cached code for the program. */
  readonly isCached: boolean;
  /** The size of each file of code, by its path. */
  readonly files: Readonly<Record<string, number>>;
}

/** Writes its observations beside itself at exit. It also moves the home folder there. */
const observer = `const [fs, os, vm] = ['fs', 'os', 'vm'].map(require);
const seen = { isCached: false, files: {} };
os.userInfo = () => ({ homedir: __dirname });
vm.Script = class extends vm.Script {
  constructor(source, options) {
    super(source, options);
    seen.files[options.filename] = source.length;
    seen.isCached = this.cachedDataRejected === false;
  }
};
process.on('exit', () => {
  for (const path of Object.keys(require.cache)) if (path !== __filename) seen.files[path] = fs.statSync(path).size;
  fs.writeFileSync(__dirname + '/seen.json', JSON.stringify(seen));
});`;

/** A user with an empty home folder. */
export class ObservedUser {
  readonly home = tempDir('leasehold-home-');
  readonly cacheFolder = join(this.home, '.cache', 'leasehold', 'code');
  readonly env: NodeJS.ProcessEnv = { SystemRoot: process.env['SystemRoot'] };
  readonly #preload = ['--require', join(this.home, 'observer.cjs')];

  constructor() {
    writeFileSync(join(this.home, 'observer.cjs'), observer);
  }

  /** Runs Node.js, through `wrapper` if there is one. Throws if it fails or prints an error. */
  run(argv: readonly string[], wrapper: readonly string[] = []): Observation {
    const [file = '', ...args] = [...wrapper, process.execPath, ...this.#preload, ...argv];
    const { status, stdout, stderr } = spawnSync(file, args, { env: this.env, encoding: 'utf8', timeout: 30_000 });
    if (status !== 0 || stderr !== '') throw new Error(`exit code ${status}: ${stderr}`);
    return this.#readObservation(stdout);
  }

  /** Starts a new single member, calls `whenReady` with its client URL, and stops it. */
  async runMember(program: string, whenReady: (url: string) => void = () => {}): Promise<Observation> {
    const [clients = '', peers] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const urls = [
      `--listen-client-urls=${clients}`,
      `--advertise-client-urls=${clients}`,
      `--listen-peer-urls=${peers}`,
    ];
    const argv = [...this.#preload, program, `--data-dir=${tempDir()}`, ...urls];
    const member = spawn(process.execPath, argv, { env: this.env, timeout: 50_000 });
    const exited = once(member, 'exit');
    let log = '';
    for await (const chunk of member.stderr.iterator({ destroyOnReturn: false })) {
      log += chunk;
      if (log.includes('ready to serve')) break;
    }
    try {
      if (!log.includes('ready to serve')) throw new Error(log);
      whenReady(clients);
    } finally {
      member.kill('SIGTERM');
      await exited;
    }
    return this.#readObservation('');
  }

  #readObservation(stdout: string): Observation {
    return { stdout, ...JSON.parse(readFileSync(join(this.home, 'seen.json'), 'utf8')) };
  }
}
