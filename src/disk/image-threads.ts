/**
 * Shares the jobs of a start between the main thread and a few others. They only help: the main thread does the job of one that fails, so
 * every error is its own.
 */
import { Worker } from 'node:worker_threads';
import { type Jobs, jobs } from './image-jobs.ts';

/** Number of threads that help with an image of so many bytes. */
export type ThreadsFor = (imageBytes: number) => number;

/**
 * From this size of an image on, the main thread leaves the jobs to the others, if there are several. Such an image is seldom all in the
 * page cache, and a read blocks its thread while the system finds pages and waits for the disk.
 */
export const handedOverBytesMin = 2 * 1024 ** 3;

/** The same from sources, modules and programs. */
const threadProgram = new URL('../../dist/programs/image-thread.cjs', import.meta.url);

export class ImageThreads {
  /** Jobs that other threads have done. For tests: the state is the same without them. */
  helped = 0;
  readonly #threadsFor: ThreadsFor;
  readonly #program: URL;
  readonly #threads = new Set<Worker>();
  #handsOver = false;

  constructor(threadsFor: ThreadsFor = () => 0, program = threadProgram) {
    this.#threadsFor = threadsFor;
    this.#program = program;
  }

  /** With the main one. */
  get count(): number {
    return this.#threads.size + 1;
  }

  start(imageBytes: number): void {
    try {
      for (let left = this.#threadsFor(imageBytes); left > 0; left--) {
        const thread = new Worker(this.#program, { execArgv: [] });
        const forget = (): void => void this.#threads.delete(thread);
        this.#threads.add(thread.on('error', forget).on('exit', forget));
      }
    } catch {
      // The system has no further thread.
    }
    this.#handsOver = imageBytes >= handedOverBytesMin && this.#threads.size > 1;
  }

  /**
   * The outputs of the jobs, in their order. No further job begins after an output that is not `good`. The main thread does its own work
   * `first`, which says whether it was good.
   */
  async all<K extends keyof Jobs>(
    name: K,
    inputs: readonly Jobs[K]['input'][],
    good: (output: Jobs[K]['output']) => boolean,
    first = async (): Promise<boolean> => true,
  ): Promise<Jobs[K]['output'][]> {
    const outputs: Jobs[K]['output'][] = [];
    const waiting = [...inputs.entries()];
    let goesOn = true;
    const next = (): (typeof waiting)[number] | undefined => (goesOn ? waiting.shift() : undefined);
    const done = (at: number, output: Jobs[K]['output']): void => {
      outputs[at] = output;
      if (!good(output)) goesOn = false;
    };
    const help = async (thread: Worker): Promise<void> => {
      for (let job = next(); job !== undefined; job = next()) {
        const answer = this.#threads.has(thread) ? await ask<Jobs[K]['output']>(thread, [name, job[1]]) : undefined;
        if (answer === undefined) return void waiting.push(job);
        done(job[0], answer[0]);
        this.helped += 1;
      }
    };
    const work = async (): Promise<void> => {
      for (let job = next(); job !== undefined; job = next()) done(job[0], await jobs[name](job[1]));
    };
    try {
      const helping = Promise.all([...this.#threads].map(help));
      if (!(await first())) goesOn = false;
      if (!this.#handsOver) await work();
      await helping;
      // What threads have left undone.
      await work();
      return outputs;
    } finally {
      goesOn = false;
    }
  }

  /** Ends the other threads. What they have handed over stays. */
  async close(): Promise<void> {
    await Promise.all([...this.#threads].map((thread) => thread.terminate()));
  }
}

/** Undefined if the thread fails instead. */
function ask<T>(thread: Worker, job: unknown): Promise<[T] | undefined> {
  return new Promise((resolve) => {
    const end = (answer?: [T]): void => {
      thread.off('message', answered).off('messageerror', failed).off('exit', failed);
      resolve(answer);
    };
    const answered = (output: T): void => end([output]);
    const failed = (): void => end();
    thread.on('message', answered).on('messageerror', failed).on('exit', failed).postMessage(job);
  });
}
