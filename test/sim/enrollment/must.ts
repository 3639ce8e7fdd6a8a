/** For values that the simulation's state implies, such as the node of a machine that is running. */
export function must<T>(value: T | undefined): T {
  if (value === undefined) throw new Error('the simulation has an inconsistent state');
  return value;
}
