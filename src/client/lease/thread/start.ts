/** Starts the worker thread of `maxBlocked`, which ends with the client and does not keep the process running. */
import { getDefaultResultOrder } from 'node:dns';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { onAbort } from '../../abort.ts';
import { inBackground } from '../../background.ts';
import type { Clock } from '../../clock.ts';
import { LeaseError } from '../../errors.ts';
import type { ThreadSettings } from '../../options.ts';
import type { LeaseParts } from '../lease.ts';
import { wrapPort } from './messages.ts';
import { LeaseOwner } from './owner.ts';
import { threadProgram } from './program.ts';

export interface WorkerData extends ThreadSettings {
  readonly port: MessagePort;
  /** The time of `process.hrtime`, which all threads share, at which the owner's monotonic clock showed 0. */
  readonly originMs: number;
}

/** Node's flags that affect connections. Others stay behind, as they may preload the application's own modules. */
const connectionFlags = /(?<!\S)--(use-system-ca|tls-m(in|ax)-v1\.\d)(?!\S)/g;

/** Throws `invalid_argument` if this process may not start threads. */
export function startThread(parts: LeaseParts, settings: ThreadSettings): void {
  inBackground(() => {
    const { clock, closed } = parts.context;
    const { port1: port, port2: workerPort } = new MessageChannel();
    const worker = createWorker({ ...settings, port: workerPort, originMs: measureOriginMs(clock) });
    const owner = new LeaseOwner(parts, wrapPort(port), settings.maxBlockedMs);
    let cause: unknown;
    worker.on('error', (error) => {
      cause = error;
    });
    worker.on('exit', (code) => {
      if (!closed.aborted) owner.onStopped(`it has stopped (${cause ?? `exit code ${code}`})`);
    });
    worker.unref();
    port.unref();
    onAbort(closed, () => port.close());
  });
}

function createWorker(workerData: WorkerData): Worker {
  const program = threadProgram();
  const { NODE_OPTIONS: nodeOptions = '', ...env } = process.env;
  const flags = [nodeOptions, ...process.execArgv].join(' ').match(connectionFlags) ?? [];
  try {
    return new Worker(program, {
      name: 'leasehold renewals',
      eval: typeof program === 'string',
      execArgv: [...flags, `--dns-result-order=${getDefaultResultOrder()}`, '--no-warnings'],
      env,
      workerData,
      transferList: [workerData.port],
    });
  } catch (cause) {
    const message = `maxBlocked needs a worker thread, which could not be started: ${(cause as Error).message}`;
    throw new LeaseError('invalid_argument', message, { cause });
  }
}

/**
 * A delay between the two readings makes the result too late, so the worker thread's clock is never ahead, and its
 * renewals never seem more recent than they are. The least of several results is the most exact.
 */
function measureOriginMs(clock: Clock): number {
  const measure = (): number => -clock.monotonicMs() + Number(process.hrtime.bigint()) / 1e6;
  return Math.min(measure(), measure(), measure());
}
