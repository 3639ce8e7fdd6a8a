/** A restore failure that the operator can fix. The message is one line that gives the problem and the remedy. */
export class RestoreError extends Error {
  override readonly name = 'RestoreError';
}
