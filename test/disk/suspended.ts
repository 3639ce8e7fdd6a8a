/** Suspends this process at one of its calls of the file system, while another process does its work. */
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { vi } from 'vitest';

const calls = ['open', 'readdir', 'readFile', 'rm', 'rename'] as const;

/**
 * Runs `work`, and `other` before its call number `at` on a file named `name`; listings count from the first of those on.
 * Returns how it ended; undefined with fewer calls.
 */
export async function suspendedAt(
  at: number,
  name: string,
  work: () => Promise<unknown>,
  other: () => Promise<unknown>,
): Promise<string | undefined> {
  let left = at;
  const spies = calls.map((call) => {
    const real = fs[call] as (...given: unknown[]) => Promise<never>;
    return vi.spyOn(fs, call).mockImplementation(async (...given: unknown[]) => {
      const counts = call === 'readdir' ? left < at : String(given[0]).includes(name);
      if (counts && left-- === 0) await other();
      return real(...given);
    });
  });
  syncBuiltinESMExports();
  const end = await work().then(() => 'done', String);
  for (const spy of spies) spy.mockRestore();
  syncBuiltinESMExports();
  return left < 0 ? end : undefined;
}
