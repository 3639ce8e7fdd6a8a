/** Removes leasehold's own fields from a client's requests, so that a member responds as etcd does. */
import type { Client } from '../../src/client/client.ts';

export function asOnEtcd(client: Client): Client {
  const { calls } = client.clientContext;
  const call = calls.call.bind(calls);
  calls.call = (name, request, ...rest) => call(name, withoutExtensions(request), ...rest);
  return client;
}

function withoutExtensions<T>(message: T): T {
  if (Array.isArray(message)) return message.map(withoutExtensions) as T;
  if (typeof message !== 'object' || message === null || message instanceof Uint8Array) return message;
  const fields = Object.entries(message).filter(
    ([name]) => !['lockSuffixLength', 'onlyLockKeys', 'withClocks'].includes(name),
  );
  return Object.fromEntries(fields.map(([name, value]) => [name, withoutExtensions(value)])) as T;
}
