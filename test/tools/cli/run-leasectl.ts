/** Runs leasectl in the test process and captures its output. */
import { leasectl } from '../../../src/tools/cli/leasectl.ts';

export interface CliResult {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** Runs one command line. `input` is its standard input. */
export async function runLeasectl(
  argv: readonly string[],
  env: Readonly<Record<string, string>> = {},
  input = '',
  interrupted: AbortSignal = new AbortController().signal,
): Promise<CliResult> {
  const out: Uint8Array[] = [];
  const err: string[] = [];
  const code = await leasectl(argv, {
    env,
    sink: { out: (text) => void out.push(Buffer.from(text as string)), err: (text) => void err.push(text) },
    interrupted,
    input: async () => Buffer.from(input),
  });
  return { code, out: Buffer.concat(out).toString('latin1'), err: err.join('') };
}
