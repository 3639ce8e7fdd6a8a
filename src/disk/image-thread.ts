/** The program of a thread of `image-threads.ts`: does one job after the other. An error ends it. */
import { parentPort } from 'node:worker_threads';
import { type Jobs, jobs } from './image-jobs.ts';

parentPort?.on('message', async <K extends keyof Jobs>([name, input]: [K, Jobs[K]['input']]) => {
  parentPort?.postMessage(await jobs[name](input));
});
