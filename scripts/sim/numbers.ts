/** Parses seeds and counts on the simulators' command lines. `usageError` prints a message and exits. */

/** Parses a seed, in hexadecimal after `0x` or in decimal. */
export function parseSeed(text: string, usageError: (message: string) => never): bigint {
  try {
    return BigInt.asUintN(64, BigInt(text));
  } catch {
    return usageError(`--seed=${text} is not a whole number`);
  }
}

/** Parses an integer flag that must be at least `min`. */
export function parseCount(
  name: string,
  text: string | number,
  min: 0 | 1,
  usageError: (message: string) => never,
): number {
  const value = Number(text);
  return Number.isInteger(value) && value >= min
    ? value
    : usageError(`--${name} must be a whole number, ${min} or more`);
}
