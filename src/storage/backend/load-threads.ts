/**
 * Distributes the jobs that load the backend at startup among the main thread and a few workers. If a worker fails, the
 * main thread reruns its job, so errors are only ever reported from the main thread.
 */
import { Worker } from 'node:worker_threads';
import { packageUrl } from '../../platform/package-files.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { type Jobs, jobs } from './load-jobs.ts';

/** Returns the number of workers for a backend of the given size. */
export type WorkerCountPolicy = (backendBytes: number) => number;

/**
 * From this backend size, the main thread leaves all jobs to the workers, if there are several. Such a backend is
 * rarely all in the page cache. If the main thread blocked on a disk read, it could not give the workers their next
 * jobs.
 */
export const workersOnlyBytesMin = 2 * 1024 ** 3;

const workerProgram = packageUrl('dist/programs/load-worker.cjs');

export class LoadThreads {
  /** The number of jobs that workers have completed. For tests. */
  workerJobCount = 0;
  /** The main thread's. */
  readonly scheduler: Scheduler;
  readonly #workerCount: WorkerCountPolicy;
  readonly #program: URL;
  readonly #workers = new Set<Worker>();
  #usesWorkersOnly = false;

  constructor(scheduler: Scheduler, workerCount: WorkerCountPolicy = () => 0, program = workerProgram) {
    this.#workerCount = workerCount;
    this.scheduler = scheduler;
    this.#program = program;
  }

  /** The number of threads, including the main thread. */
  get count(): number {
    return this.#workers.size + 1;
  }

  start(backendBytes: number): void {
    try {
      for (let left = this.#workerCount(backendBytes); left > 0; left--) {
        const worker = new Worker(this.#program, { execArgv: [] });
        const forget = (): void => void this.#workers.delete(worker);
        this.#workers.add(worker.on('error', forget).on('exit', forget));
      }
    } catch {
      // The system cannot create more threads.
    }
    this.#usesWorkersOnly = backendBytes >= workersOnlyBytesMin && this.#workers.size > 1;
  }

  /**
   * Runs the jobs and returns their outputs in order. The main thread runs `first` before it takes any job. No further
   * job starts once `first` returns false or an output fails `isValid`.
   */
  async runAll<K extends keyof Jobs>(
    name: K,
    inputs: readonly Jobs[K]['input'][],
    isValid: (output: Jobs[K]['output']) => boolean,
    first = async (): Promise<boolean> => true,
  ): Promise<Jobs[K]['output'][]> {
    const outputs: Jobs[K]['output'][] = [];
    const queue = inputs.map((input, index) => ({ input, index }));
    let shouldContinue = true;
    const next = (): (typeof queue)[number] | undefined => (shouldContinue ? queue.shift() : undefined);
    const recordOutput = (index: number, output: Jobs[K]['output']): void => {
      outputs[index] = output;
      if (!isValid(output)) shouldContinue = false;
    };
    const runOnWorker = async (worker: Worker): Promise<void> => {
      for (let job = next(); job !== undefined; job = next()) {
        const response = this.#workers.has(worker)
          ? await sendJob<Jobs[K]['output']>(worker, [name, job.input])
          : undefined;
        if (response === undefined) return void queue.push(job);
        recordOutput(job.index, response.output);
        this.workerJobCount += 1;
      }
    };
    const runOnMainThread = async (): Promise<void> => {
      for (let job = next(); job !== undefined; job = next()) {
        recordOutput(job.index, await jobs[name](job.input, this.scheduler));
      }
    };
    try {
      const workers = Promise.all([...this.#workers].map(runOnWorker));
      if (!(await first())) shouldContinue = false;
      if (!this.#usesWorkersOnly) await runOnMainThread();
      await workers;
      // Run the jobs of failed workers.
      await runOnMainThread();
      return outputs;
    } finally {
      shouldContinue = false;
    }
  }

  /** Terminates the workers. Their results remain valid. */
  async close(): Promise<void> {
    await Promise.all([...this.#workers].map((worker) => worker.terminate()));
  }
}

/** Resolves with the job's output, or with undefined if the worker fails. */
function sendJob<T>(worker: Worker, job: unknown): Promise<{ output: T } | undefined> {
  return new Promise((resolve) => {
    const finish = (response?: { output: T }): void => {
      worker.off('message', onMessage).off('messageerror', onFailure).off('exit', onFailure);
      resolve(response);
    };
    const onMessage = (output: T): void => finish({ output });
    const onFailure = (): void => finish();
    worker.on('message', onMessage).on('messageerror', onFailure).on('exit', onFailure).postMessage(job);
  });
}
