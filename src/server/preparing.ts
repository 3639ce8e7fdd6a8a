/** Loads the types of messages and makes their code, once a member serves: a start does not wait for it, and no call does afterwards. */
import { setTimeout as pause } from 'node:timers/promises';
import { loadsTypes, preparing } from '../wire/codec.ts';

/** Clients that waited for the start come first. */
const afterMs = 1_000;
/** Leaves nearly all the time to calls. */
const everyMs = 10;

export async function prepareMessages(stop: AbortSignal): Promise<void> {
  do await pause(everyMs, undefined, { ref: false });
  while (!stop.aborted && loadsTypes());
  await pause(afterMs, undefined, { ref: false });
  for (const steps = preparing(); steps.next().done !== true && !stop.aborted; )
    await pause(everyMs, undefined, { ref: false });
}
