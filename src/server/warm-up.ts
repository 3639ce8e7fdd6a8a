/** Loads the protobuf types and generates their codecs in small background steps, so that the first RPCs do not have to. */
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { precompileCodecs, stepTypeLoading } from '../api/wire/codec.ts';
import { wasLastTurnSlow } from '../transport/socket/long-turn.ts';

/** Initial delay, so that clients that were waiting for startup are served first. */
const initialDelayMs = 1_000;
/** Interval between steps, which leaves almost all time to requests. */
const stepIntervalMs = 10;
/** A step is postponed at most this many times while the event loop is busy. */
export const postponementsMax = 20;
/** The event loop utilization from which the loop counts as busy. */
const busyUtilization = 1 / 2;
/** A startup that takes this long is waiting for the threads that load the backend, so the main thread has time to spare. */
const longStartMs = 500;

/** Shared between callers, so that only one step runs per event loop iteration. */
let loading: Promise<void> | undefined;

/** Call at the beginning of startup. If startup is slow, the types are loaded in the meantime. */
export async function warmUpDuringStartup(stop: AbortSignal): Promise<void> {
  await sleep(longStartMs, undefined, { ref: false });
  await loadTypes(stop);
}

/** Loads the remaining types and transaction codecs, one step per event loop iteration. */
export async function loadTypes(stop: AbortSignal): Promise<void> {
  loading ??= runLoadSteps(stop);
  await loading;
  loading = undefined;
}

async function runLoadSteps(stop: AbortSignal): Promise<void> {
  do await nextIteration();
  while (!stop.aborted && stepTypeLoading());
}

export async function warmUpCodecs(stop: AbortSignal): Promise<void> {
  await sleep(initialDelayMs, undefined, { ref: false });
  for (const steps = precompileCodecs(); steps.next().done !== true && !stop.aborted; ) await waitForIdle();
}

async function waitForIdle(): Promise<void> {
  for (let postponements = 0; postponements <= postponementsMax; postponements++) {
    const before = performance.eventLoopUtilization();
    await sleep(stepIntervalMs, undefined, { ref: false });
    if (!wasLastTurnSlow() && performance.eventLoopUtilization(before).utilization < busyUtilization) return;
  }
}
