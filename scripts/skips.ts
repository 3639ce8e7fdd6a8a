/** With `FAIL_ON_SKIP=1`, as in `.ci/run` and `npm run verify`, a skipped check fails unless it is listed here. */

export const failsOnSkip: boolean = process.env['FAIL_ON_SKIP'] === '1';

interface PermittedSkip {
  readonly file: string;
  /** The reason that the test gives. */
  readonly reason: string;
  /** What checks the same behavior instead. */
  readonly coveredBy: string;
}

export const permittedSkips: readonly PermittedSkip[] = [
  {
    file: 'test/cluster/lifecycle/startup-errors.test.ts',
    reason: 'root may write everywhere',
    coveredBy: 'test/server/config/preflight.test.ts, which drops its privileges',
  },
];

export function isPermittedSkip(file: string, reason: string): boolean {
  return permittedSkips.some((skip) => skip.file === file && skip.reason === reason);
}
