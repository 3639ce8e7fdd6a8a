/** Simulates a process that is suspended at a file system call while another process works. */
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { vi } from 'vitest';

const calls = ['open', 'readdir', 'readFile', 'rm', 'rename'] as const;

/**
 * Runs `work`, and runs `other` before its call number `callIndex` on a file named `name`. Directory listings count
 * after the first such call. Returns the outcome of `work`, or undefined if it made fewer calls.
 */
export async function suspendAt(
  callIndex: number,
  name: string,
  work: () => Promise<unknown>,
  other: () => Promise<unknown>,
): Promise<string | undefined> {
  let callsLeft = callIndex;
  const spies = calls.map((call) => {
    const real = fs[call] as (...args: unknown[]) => Promise<never>;
    return vi.spyOn(fs, call).mockImplementation(async (...args: unknown[]) => {
      const isCounted = call === 'readdir' ? callsLeft < callIndex : String(args[0]).includes(name);
      if (isCounted && callsLeft-- === 0) await other();
      return real(...args);
    });
  });
  syncBuiltinESMExports();
  const outcome = await work().then(() => 'done', String);
  for (const spy of spies) spy.mockRestore();
  syncBuiltinESMExports();
  return callsLeft < 0 ? outcome : undefined;
}
