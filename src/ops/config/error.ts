/** The error for invalid configuration, and a helper for its messages. */

/** Quotes a URL for an error message, and masks any credentials in it. */
export function redactUrl(url: string): string {
  return JSON.stringify(url.replace(/[^/]*@/, '***@'));
}

/** An invalid flag value. The message gives the reason and the fix. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  readonly flag: string;
  constructor(flag: string, message: string) {
    super(message);
    this.flag = flag;
  }
}
