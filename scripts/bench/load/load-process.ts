/** Runs the load generator in its own process, to separate its CPU time from the benchmark's. */
import { serveJobs } from './job-process.ts';
import { measure } from './measure.ts';

serveJobs(measure);
