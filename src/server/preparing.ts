/** Loads the types of messages and makes their code, in steps beside other work: a first call would do so in one. */
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { isLongTurn } from '../socket/long-turn.ts';
import { loadsTypes, preparing } from '../wire/codec.ts';

/** Clients that waited for the start come first. */
const afterMs = 1_000;
/** Leaves nearly all the time to calls. */
const everyMs = 10;
/** A step waits for a turn that is not long, in a loop that is not busy, but not for ever. */
export const longTurnsPassedMax = 20;
const busyShareMin = 1 / 2;
/** By then the other threads of a long start have their work. */
const longStartMs = 500;

/** Callers share it: a loop for each would take several steps in a turn. */
let loading: Promise<void> | undefined;

/** Call it as the start begins. A long one loads the types meanwhile. */
export async function prepareDuringLongStart(stop: AbortSignal): Promise<void> {
  await pause(longStartMs, undefined, { ref: false });
  await loadTypes(stop);
}

/** Loads what is left of the types and of the code of txns, a step each turn. */
export async function loadTypes(stop: AbortSignal): Promise<void> {
  loading ??= takeSteps(stop);
  await loading;
  loading = undefined;
}

async function takeSteps(stop: AbortSignal): Promise<void> {
  do await nextTurn();
  while (!stop.aborted && loadsTypes());
}

export async function prepareMessages(stop: AbortSignal): Promise<void> {
  await pause(afterMs, undefined, { ref: false });
  for (const steps = preparing(); steps.next().done !== true && !stop.aborted; ) await nextChance();
}

async function nextChance(): Promise<void> {
  for (let passed = 0; passed <= longTurnsPassedMax; passed++) {
    const before = performance.eventLoopUtilization();
    await pause(everyMs, undefined, { ref: false });
    if (!isLongTurn() && performance.eventLoopUtilization(before).utilization < busyShareMin) return;
  }
}
