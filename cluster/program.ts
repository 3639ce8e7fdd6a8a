/**
 * The program behind `npm start` and `leasehold-cluster`: connects `start.ts` to terminal, colours and signals. The build bundles it as
 * `dist/programs/cluster.cjs`; the programs that it starts are in `dist/bin`.
 */
import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import pc from 'picocolors';
import { hasParentExited, shutdownSignals } from '../src/platform/shutdown.ts';
import { start } from './start.ts';

const beside = (name: string): string => fileURLToPath(new URL(`../bin/${name}`, import.meta.url));
const paint = pc.createColors(
  process.stdout.isTTY === true && process.stderr.isTTY === true && process.env['NO_COLOR'] === undefined,
);
const stop = new AbortController();
const stopNow = new AbortController();
for (const signal of new Set([...shutdownSignals, 'SIGHUP'])) {
  process.on(signal, () => (stop.signal.aborted ? stopNow : stop).abort());
}
// npm passes signals only to its shell, which then dies without telling this process: its end is the signal to stop.
const parent = process.ppid;
const lookMs = 200;
if (process.env['npm_lifecycle_event'] !== undefined) {
  setInterval(() => hasParentExited(parent) && stop.abort(), lookMs).unref();
}
// The reader of the output may end first; the members must still be stopped in order.
process.stdout.on('error', () => stop.abort());

void start(process.argv.slice(2), {
  memberProgram: beside('leasehold.js'),
  command: process.env['npm_lifecycle_event'] === 'start' ? 'npm start --' : 'leasehold-cluster',
  toolCommand: `node ${relative('.', beside('leasectl.js'))}`,
  say: (line) => void process.stdout.write(`${line}\n`),
  complain: (line) => void process.stderr.write(`${line}\n`),
  paint,
  stop: stop.signal,
  stopNow: stopNow.signal,
  started: (cluster) => void process.on('exit', () => cluster.kill()),
}).then((code) => {
  process.exitCode = code;
});
