/** A member with the meter, run from its one file with V8's code for it, as users run it. `--import` would make it load its modules. */
import './turn-meter.mjs';

await import(new URL('../../../dist/bin/leasehold.js', import.meta.url).href);
