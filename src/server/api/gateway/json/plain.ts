/**
 * Checks the JSON of a plain request (`JsonMessage.isPlain`), whose fields are all strings. A misspelled `ttl` or
 * `wait` that is ignored would silently give its caller another lock than it asked for.
 */
import type { RpcError } from '../../../../transport/rpc/status.ts';
import { detailedError } from '../../wire/errors.ts';
import type { JsonMessage } from './schema.ts';
import { JsonText } from './text.ts';

const examples: Readonly<Record<string, string>> = { name: 'invoice/42', ttl: '15s', wait: '30s', label: 'worker-1' };
const quotedCharsMax = 100;

/** Throws `RpcError`. `json` has no syntax errors. */
export function checkPlainRequest(message: JsonMessage, json: Buffer): void {
  const text = new JsonText(json.toString());
  const start = text.skipWhitespace(0);
  if (text.kind(start) !== 'object') throw malformedError(message, 'the body is not a JSON object');
  for (const [name, value] of text.members(start)) {
    const field = JSON.stringify(name.slice(0, quotedCharsMax));
    if (!message.byName.has(name)) throw malformedError(message, `there is no field ${field}`);
    const kind = text.kind(value);
    if (kind !== 'string' && kind !== 'null') throw malformedError(message, `${field} is not a string`);
  }
}

export function malformedError({ fields }: JsonMessage, cause: string): RpcError {
  const form = Object.fromEntries(fields.map(({ name }) => [name, examples[name] ?? name.toUpperCase()]));
  return detailedError('badLockRequest', `${cause}; the form is ${JSON.stringify(form)}`);
}
