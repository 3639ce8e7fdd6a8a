/** `npm run ok`: the checks before a commit. With `--quick`, only the static checks; otherwise the same as `npm test`. */
import { runStaticSteps } from './steps.ts';

if (process.argv.includes('--quick')) {
  const failed = await runStaticSteps();
  process.stdout.write(failed.length === 0 ? 'ok: all steps passed\n' : `ok: FAILED: ${failed.join(', ')}\n`);
  process.exitCode = failed.length === 0 ? 0 : 1;
} else {
  await import('./test.ts');
}
