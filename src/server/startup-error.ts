/** A startup error that the operator can fix. The message is one line that names the flag or file and the fix. */
export class StartupError extends Error {
  override readonly name = 'StartupError';
}
