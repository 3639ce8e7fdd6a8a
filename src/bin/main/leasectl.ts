/**
 * The program `leasectl`: passes arguments, environment, standard streams, terminal and Ctrl-C to
 * `src/tools/cli/leasectl.ts`, and exits with its code. After an interrupt it dies of the same signal, so that a
 * surrounding shell loop ends too.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { isatty } from 'node:tty';
import { onAbort } from '../../client/abort.ts';
import { keepPipesBlocking } from '../../platform/blocking-pipes.ts';
import { isUnderNohup } from '../../platform/hangup.ts';
import { stopSignals } from '../../platform/process-tree.ts';
import { dieIfInterrupted } from '../../platform/shutdown.ts';
import { exitCodes } from '../../tools/cli/exit.ts';
import { leasectl } from '../../tools/cli/leasectl.ts';
import { saveCodeCache } from '../code-cache.ts';

keepPipesBlocking();
const interrupt = new AbortController();
let receivedSignal: NodeJS.Signals | undefined;
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, onSignal);
const ignoresHangup = isUnderNohup();
if (ignoresHangup) process.on('SIGHUP', () => undefined);
let hasStartedJob = false;
let hasWrittenOutput = false;
// A reader that closes early (`| head`) is not an error. After `2>&1`, this also receives the errors of stderr, which
// must not end a job.
process.stdout.on('error', () => hasWrittenOutput && process.exit());

/** Avoids `process.stdin.isTTY`, because that would open standard input, which most commands do not need. */
const isInteractive = isatty(0);
let hasReadLines = false;
/** How long connections get to close before the process exits. */
const closeGraceMs = 100;
/** How long output may wait for its reader after an interrupt. */
const interruptedFlushMs = 1_000;
/** A longer command saves its compiled code after this time, because V8 later discards code that no longer runs. */
const startupMsMax = 3_000;
const ctrlC = '\u0003';
const backspaceKeys = ['\u007f', '\b'];

async function main(): Promise<void> {
  let commandName = 'help';
  let isStarting = true;
  const endStartup = (use: string): void => {
    if (isStarting) saveCodeCache(use);
    isStarting = false;
  };
  setTimeout(() => endStartup(commandName), startupMsMax).unref();
  const code = await leasectl(process.argv.slice(2), {
    onCommand: (name) => (commandName = name),
    env: process.env,
    sink: { out: writeOutput, flush, err: (text) => void process.stderr.write(text) },
    interrupted: interrupt.signal,
    trapStopSignals,
    onJobStart: () => (hasStartedJob = true),
    terminals: { out: isatty(1), err: isatty(2) },
    ...(isatty(1) ? { columns: process.stdout.columns, screenSize } : {}),
    input: async () => (isInteractive ? new Uint8Array(0) : Buffer.concat(await process.stdin.toArray())),
    lines,
    ...(isInteractive ? { promptSecret } : {}),
  });
  process.exitCode = code;
  const interrupted = new Promise<void>((resolve) => onAbort(interrupt.signal, resolve));
  const isFlushed = await Promise.race([
    flush().then(() => true),
    interrupted.then(() => sleep(interruptedFlushMs, false)),
  ]);
  if (receivedSignal === undefined) endStartup(code === exitCodes.ok ? commandName : 'error');
  // A shell continues its loop after any exit status, so a failure after a signal ends with that signal. A job may have
  // handled the signal, and keeps its status.
  const wasAborted = code !== exitCodes.ok && !hasStartedJob;
  // Only a signal ends a process whose write is blocked.
  if (receivedSignal !== undefined && (wasAborted || !isFlushed)) {
    process.removeAllListeners(receivedSignal).kill(process.pid, receivedSignal);
  }
  dieIfInterrupted(receivedSignal, code);
  // An interrupted command may still wait for standard input, which would keep the process alive.
  if (receivedSignal !== undefined) process.exit();
  if (hasReadLines) process.stdin.destroy();
  // Force the exit: a pending connection to an unreachable host would keep the process alive for two minutes.
  setTimeout(() => process.exit(), closeGraceMs).unref();
}

function writeOutput(text: string | Uint8Array): void {
  hasWrittenOutput = true;
  process.stdout.write(text);
}

async function flush(): Promise<void> {
  for (const stream of [process.stdout, process.stderr]) await new Promise((done) => stream.write('', done));
}

function onSignal(signal: NodeJS.Signals): void {
  receivedSignal = signal;
  interrupt.abort(signal);
}

function trapStopSignals(): void {
  for (const signal of stopSignals) if (signal !== 'SIGHUP' || !ignoresHangup) process.on(signal, onSignal);
  // Writes fail after a terminal hangs up. That must not prevent the cleanup.
  process.stderr.on('error', () => {});
}

function screenSize(): { readonly columns: number; readonly rows: number } {
  const { columns = 80, rows = 24 } = process.stdout;
  return { columns, rows };
}

/** Whole lines of standard input, as they arrive. */
async function* lines(): AsyncGenerator<string, void, undefined> {
  let rest = '';
  hasReadLines = true;
  process.stdin.setEncoding('utf8');
  for await (const chunk of process.stdin) {
    const parts = `${rest}${chunk}`.split('\n');
    rest = parts.pop() ?? '';
    yield* parts;
  }
}

/** Reads a line from the terminal without echo. Ctrl-C ends the program, as usual. */
function promptSecret(prompt: string): Promise<string> {
  const { stdin, stderr } = process;
  stderr.write(prompt);
  stdin.setRawMode(true).setEncoding('utf8').resume();
  return new Promise((resolve) => {
    let typed = '';
    const end = (): void => {
      stdin.off('data', onData).setRawMode(false).pause();
      stderr.write('\n');
    };
    const onData = (keys: string): void => {
      for (const key of keys) {
        if (key === '\r' || key === '\n') {
          end();
          resolve(typed);
          return;
        }
        if (key === ctrlC) {
          end();
          process.kill(process.pid, 'SIGINT');
          return;
        }
        typed = backspaceKeys.includes(key) ? typed.slice(0, -1) : `${typed}${key}`;
      }
    };
    stdin.on('data', onData);
  });
}

void main();
