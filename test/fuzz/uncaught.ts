/**
 * Attributes uncaught exceptions, which would end a member, to the current input, so that the fuzzer saves that input.
 */
export async function failOnUncaught(run: () => Promise<void>): Promise<void> {
  const errors: unknown[] = [];
  const record = (error) => errors.push(error);
  process.on('uncaughtException', record);
  try {
    await run();
  } catch (error) {
    record(error);
  }
  process.off('uncaughtException', record);
  if (errors.length > 0) throw errors[0];
}
