/**
 * The program behind `npm start` and `leasehold-cluster`: connects `start.ts` to terminal, colours and signals. The
 * build bundles it as `dist/programs/cluster.cjs`; the programs that it starts are in `dist/bin`.
 */

import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import pc from 'picocolors';
import { shell } from '../../src/base/shell.ts';
import { isUnderNohup } from '../../src/platform/hangup.ts';
import { stopSignals } from '../../src/platform/process-tree.ts';
import { dieIfInterrupted, hasParentExited } from '../../src/platform/shutdown.ts';
import { start } from './start.ts';

const binPath = (name: string): string => fileURLToPath(new URL(`../bin/${name}`, import.meta.url));
const colors = pc.createColors(
  process.stdout.isTTY === true && process.stderr.isTTY === true && process.env['NO_COLOR'] === undefined,
);
const stop = new AbortController();
const stopNow = new AbortController();
// npm may forward a Ctrl-C that the terminal has also sent to this process.
const duplicateMsMax = 200;
let stoppedMs = 0;
function onSignal(signal: NodeJS.Signals): void {
  if (!stop.signal.aborted) stoppedMs = performance.now();
  (performance.now() - stoppedMs > duplicateMsMax ? stopNow : stop).abort(signal);
}
for (const signal of stopSignals) {
  if (signal === 'SIGHUP' && isUnderNohup()) process.on(signal, () => undefined);
  else process.on(signal, onSignal);
}
process.on('exit', (code) => dieIfInterrupted(stop.signal.reason, code));
// npm forwards signals only to its shell, which exits without passing them on, so stop when the parent exits.
const parent = process.ppid;
const pollMs = 200;
if (process.env['npm_lifecycle_event'] !== undefined) {
  setInterval(() => hasParentExited(parent) && stop.abort(), pollMs).unref();
}
// If the output pipe closes, the members must still be stopped gracefully.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => stop.abort());

const argv = process.argv.slice(2);
const ownWords = argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv;
// The chaos test embeds the client library, which the other mode need not load.
const testApplication: typeof start = async (...args) =>
  (await import('../chaos/application/program.ts')).testApplication(...args);

void (ownWords.includes('--chaos') ? testApplication : start)(argv, {
  memberProgram: binPath('leasehold.js'),
  command: process.env['npm_lifecycle_event'] === 'start' ? 'npm start --' : 'leasehold-cluster',
  toolCommand: shell`node ${relative('.', binPath('leasectl.js'))}`,
  log: (line) => void process.stdout.write(`${line}\n`),
  logError: (line) => void process.stderr.write(`${line}\n`),
  colors,
  stop: stop.signal,
  stopNow: stopNow.signal,
  // This must precede the listener that can end the process.
  onStarted: (cluster) => void process.prependListener('exit', () => cluster.kill()),
}).then((code) => {
  process.exitCode = code;
});
