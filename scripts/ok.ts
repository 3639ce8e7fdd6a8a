/** `npm run ok`: another name for `npm test`, and with `--quick` for `npm test -- --static`. */

import { CommandLine } from '../cluster/command-line.ts';
import { runStaticSteps } from './steps.ts';

const help = 'npm run ok               the same as npm test\nnpm run ok -- --quick    only the static checks\n';
const switches = ['quick', 'slow', 'full', 'extended'];

if (new CommandLine({ name: 'ok', help, switches, takesArguments: true }).flags.has('quick')) {
  const failed = await runStaticSteps();
  process.stdout.write(failed.length === 0 ? 'ok: all steps passed\n' : `ok: FAILED: ${failed.join(', ')}\n`);
  process.exitCode = failed.length === 0 ? 0 : 1;
} else {
  await import('./test.ts');
}
