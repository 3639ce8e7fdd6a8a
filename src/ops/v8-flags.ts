/**
 * V8's flags for a member. They wait until its state is loaded: the code that Node brings for its own modules fits only the defaults, and
 * with others it compiles them anew, on each thread.
 */
import { setFlagsFromString } from 'node:v8';

/** The others keep their defaults: smaller semi-spaces and `--no-parallel-scavenge` shorten no pause. */
export function setMemoryFlags(): void {
  // V8 sizes its heap by what lives there, which is little: with its default growth it would mark all of it every second under load.
  setFlagsFromString('--heap-growing-percent=150');
  // Code that has not run for a while, such as an election's, would be compiled again when it is needed.
  setFlagsFromString('--no-flush-bytecode');
  // After a burst V8 may take the objects of calls for long-lived, and make them in its old space from then on. There they keep all that
  // they point to until the next full collection. What does live long is outside the heap.
  setFlagsFromString('--no-allocation-site-pretenuring');
}
