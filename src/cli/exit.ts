/** etcdctl's exit codes, and the exception that ends a command with one of them. */

export const exitCodes = {
  ok: 0,
  error: 1,
  badConnection: 2,
  badInput: 3,
  badFeature: 4,
  interrupted: 5,
  /** `lock --no-wait` or `--wait` gave up. This is EX_TEMPFAIL of sysexits.h; etcdctl has no such code. */
  lockBusy: 75,
  badArgs: 128,
} as const;

/** Ends the command with an exit code. `message` goes to stderr after `Error: `, unless it is empty. */
export class Exit extends Error {
  override readonly name = 'Exit';
  readonly code: number;
  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export function badArgs(message: string): Exit {
  return new Exit(exitCodes.badArgs, message);
}

/** For a command line that cannot be parsed. As in etcdctl, this exits with 1, whereas arguments that a command rejects exit with 128. */
export function badUsage(message: string): Exit {
  return new Exit(exitCodes.error, message);
}
