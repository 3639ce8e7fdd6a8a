/** The entry point of a `LoadThreads` (`load-threads.ts`) worker. It runs one job at a time, and exits on an error. */
import { parentPort } from 'node:worker_threads';
import { type Jobs, jobs } from './load-jobs.ts';

parentPort?.on('message', async <K extends keyof Jobs>([name, input]: [K, Jobs[K]['input']]) => {
  parentPort?.postMessage(await jobs[name](input));
});
