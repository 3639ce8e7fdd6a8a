/** The error for an invalid flag value. The message gives the reason and the fix. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  readonly flag: string;
  constructor(flag: string, message: string) {
    super(message);
    this.flag = flag;
  }
}
