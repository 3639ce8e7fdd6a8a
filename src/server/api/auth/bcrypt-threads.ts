/**
 * Runs bcrypt in worker threads. A hash takes about 0.1 s of CPU: too long for the event loop and libuv's threads,
 * which write the log. The threads have normal priority, because at a lower one logins starve on a busy host. The
 * caller limits how many jobs run at once.
 */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';
import { UnavailableError } from '../wire/errors.ts';

/** Compares the password with `hash`, or hashes it at `cost`. */
export type BcryptJob = { readonly password: string } & ({ readonly hash: string } | { readonly cost: number });

/** An idle thread ends after this time, which frees several megabytes. */
const idleMs = 10_000;

/** Source text instead of a module, so that it runs alike from sources, modules and bundles. */
const source = `
const { parentPort, workerData } = require('node:worker_threads');
const bcrypt = require(workerData);
const run = ({ password, hash, cost }) => {
  if (hash === undefined) return bcrypt.hashSync(password, cost);
  // An imported hash may be malformed.
  try { return bcrypt.compareSync(password, hash); } catch { return false; }
};
parentPort.on('message', (job) => parentPort.postMessage(run(job)));
`;

export class BcryptThreads {
  /** Idle threads, each with the timer that terminates it. */
  readonly #idle = new Map<Worker, NodeJS.Timeout>();

  async run(job: BcryptJob): Promise<string | boolean> {
    try {
      const worker = this.#takeIdle() ?? this.#start();
      worker.postMessage(job);
      const [result] = (await once(worker, 'message')) as [string | boolean];
      this.#release(worker);
      return result;
    } catch {
      // The thread could not start or has died, for example for lack of memory.
      throw new UnavailableError('overloaded');
    }
  }

  /** Takes the most recently used thread, so that surplus ones time out. */
  #takeIdle(): Worker | undefined {
    const worker = [...this.#idle.keys()].pop();
    if (worker === undefined) return undefined;
    clearTimeout(this.#idle.get(worker));
    this.#idle.delete(worker);
    worker.ref();
    return worker;
  }

  #start(): Worker {
    const require = createRequire(import.meta.url);
    const worker = new Worker(source, { eval: true, workerData: require.resolve('bcryptjs') });
    return worker.on('error', () => this.#idle.delete(worker));
  }

  #release(worker: Worker): void {
    const end = (): void => {
      this.#idle.delete(worker);
      void worker.terminate();
    };
    worker.unref();
    this.#idle.set(worker, setTimeout(end, idleMs).unref());
  }
}
