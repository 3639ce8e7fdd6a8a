/** Sets V8's flags. Do so at the end of the startup, because cached code is valid only with the defaults. */
import { setFlagsFromString } from 'node:v8';

/** Other flags keep their defaults. Smaller semi-spaces and `--no-parallel-scavenge` do not shorten pauses. */
export function setMemoryFlags(): void {
  // V8 sizes the heap by its live data, which is small. With the default growth it would run a full GC every second
  // under load.
  setFlagsFromString('--heap-growing-percent=150');
  // Code that has not run for a while, such as an election's, would be compiled again when it is needed.
  setFlagsFromString('--no-flush-bytecode');
  // After a burst, V8 may treat request objects as long-lived and allocate them in old space, where they retain
  // everything they reference until the next full GC. The data that really is long-lived is off-heap.
  setFlagsFromString('--no-allocation-site-pretenuring');
}

/**
 * By default, a function is optimized after 400 calls, and 500 more after each new type that it meets. At a few
 * requests a second, a member would interpret most of its code for many minutes.
 */
export function setCompilerFlags(): void {
  setFlagsFromString('--invocation-count-for-maglev=50');
  setFlagsFromString('--minimum-invocations-after-ic-update=50');
}
