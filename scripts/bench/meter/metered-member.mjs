/** A member with the meter, run from its one file with V8's code for it, as users run it. `--import` would make it load its modules. */
import { noteFromNow } from './turn-meter.mjs';

await import(new URL('../../../dist/bin/leasehold.js', import.meta.url).href);
// The program has read its flags, and waits for its event loop for the first time.
if (process.env['BENCH_STARTS'] === 'true') noteFromNow();
