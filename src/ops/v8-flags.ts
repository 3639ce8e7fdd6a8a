/**
 * V8's flags for a member. They wait until its state is loaded: the code that Node brings for its own modules fits only the defaults, and
 * with others it compiles them anew, on each thread.
 */
import { setFlagsFromString } from 'node:v8';
import { processLimit } from '../platform/proc.ts';

/** Call it first. For WebAssembly V8 reserves 10 GiB of addresses on each thread, which the state would lack. Loads then do without it. */
export function spareAddresses(): void {
  if (Number.isFinite(processLimit('address space'))) setFlagsFromString('--wasm-max-mem-pages=0');
}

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

/** The code of a load runs for seconds only, and to compile more of it takes longer than it saves. */
export function setCompilerFlags(): void {
  // They are for Node 20.
  if (!process.versions.v8.startsWith('11.')) return;
  // Code that runs once a turn stays slow for the first ten seconds under load. This has it optimized after a third of the runs.
  setFlagsFromString('--interrupt-budget=20000');
  // V8 optimizes a small function long before its callers, which then compile it into themselves. This spares the first time.
  setFlagsFromString('--max-bytecode-size-for-early-opt=0');
  // A call passes many small functions. This has twice as much of them compiled into their callers.
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=1800');
}
