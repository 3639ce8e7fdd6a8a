/** A worker thread of `LoadThreads`. It runs one job at a time, and exits on an error. */
import { parentPort } from 'node:worker_threads';
import { Scheduler } from '../../platform/scheduler.ts';
import { type Jobs, jobs } from './load-jobs.ts';

const scheduler = new Scheduler();

parentPort?.on('message', async <K extends keyof Jobs>([name, input]: [K, Jobs[K]['input']]) => {
  parentPort?.postMessage(await jobs[name](input, scheduler));
});
