/** Loads the types of messages and makes their code, in steps beside other work: a start does not wait for it, and no later call does. */
import { setTimeout as pause } from 'node:timers/promises';
import { isLongTurn } from '../socket/long-turn.ts';
import { loadsTypes, preparing } from '../wire/codec.ts';

/** Clients that waited for the start come first. */
const afterMs = 1_000;
/** Leaves nearly all the time to calls. */
const everyMs = 10;
/** A step waits for a turn that is not long, but not for ever. */
export const longTurnsPassedMax = 20;
/** Such as that of a member that loads a large state, or waits for a snapshot. */
const longStartMs = 500;

/** Call it as the start begins. A long one loads the types and makes the code of txns meanwhile: first calls would, in one step. */
export async function prepareDuringLongStart(stop: AbortSignal): Promise<void> {
  await pause(longStartMs, undefined, { ref: false });
  await loadTypes(stop);
}

export async function prepareMessages(stop: AbortSignal): Promise<void> {
  await loadTypes(stop);
  await pause(afterMs, undefined, { ref: false });
  for (const steps = preparing(); steps.next().done !== true && !stop.aborted; ) await nextChance();
}

async function loadTypes(stop: AbortSignal): Promise<void> {
  do await nextChance();
  while (!stop.aborted && loadsTypes());
}

async function nextChance(): Promise<void> {
  let passed = 0;
  do await pause(everyMs, undefined, { ref: false });
  while (isLongTurn() && passed++ < longTurnsPassedMax);
}
