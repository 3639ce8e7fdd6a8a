/** Runs jobs, one at a time, in a child process. */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';

interface JobReply<Result> {
  readonly result?: Result;
  readonly problem?: string;
}

/** Runs a program that calls `serveJobs`. */
export class JobProcess<Job extends object, Result> {
  readonly #process: ChildProcess;

  constructor(program: URL) {
    const stdio = ['ignore', 'inherit', 'inherit', 'ipc'] as const;
    this.#process = fork(fileURLToPath(program), { stdio: [...stdio] });
  }

  /** One job at a time. Rejects if it fails or the process ends. */
  run(job: Job): Promise<Result> {
    return new Promise((resolve, reject) => {
      const onExit = (code: number | null, signal: string | null): void =>
        reject(new Error(`the load's process ended with ${signal ?? code}`));
      this.#process.once('exit', onExit);
      this.#process.once('message', ({ result, problem }: JobReply<Result>) => {
        this.#process.off('exit', onExit);
        if (result === undefined) reject(new Error(problem));
        else resolve(result);
      });
      this.#process.send(job);
    });
  }

  end(): void {
    this.#process.kill();
  }
}

/** The child's side of `JobProcess`. */
export function serveJobs<Job, Result>(run: (job: Job) => Promise<Result>): void {
  process.on('message', (job: Job) => {
    void run(job).then(
      (result) => process.send?.({ result }),
      (error: unknown) => process.send?.({ problem: error instanceof Error ? error.message : String(error) }),
    );
  });
}
