/** Adds the client's namespace to the keys of raw requests, and removes it from those of their responses. */
import { DataCall } from '../../client/kv/data-calls.ts';
import type { CallSettings } from '../../client/transport/calls.ts';
import { concatBytes, wireRange, withoutNamespace } from '../../client/values.ts';
import type { RequestOf, ResponseOf } from '../../client/wire/codec.ts';
import type { Context, RetryPlan } from './context.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Like `context.call`, within the namespace of a team's file. Ranges leave out locks, as in the library. */
export async function callOnKeys<N extends 'range' | 'put' | 'deleteRange' | 'txn'>(
  context: Context,
  name: N,
  request: RequestOf<N>,
  plan: RetryPlan,
  settings: CallSettings = {},
): Promise<ResponseOf<N>> {
  const { clientContext } = await context.client();
  const prefixed = addNamespace(request, clientContext.namespace);
  const call = new DataCall(clientContext, typeof plan === 'string' ? { kind: plan } : plan, settings);
  const response =
    name === 'put'
      ? await context.call(name, prefixed, plan, settings)
      : await call[name as Exclude<N, 'put'>](prefixed);
  return removeNamespace(response as ResponseOf<N>, clientContext.namespace);
}

export function addNamespace<Request>(request: Request, namespace: Uint8Array): Request {
  if (namespace.length === 0) return request;
  return mapKeyed(request, ({ key, rangeEnd }) => {
    const prefixed = { key: concatBytes(namespace, key as Uint8Array) };
    if (!(rangeEnd instanceof Uint8Array) || rangeEnd.length === 0) return prefixed;
    const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
    const end = isOpen ? wireRange({ prefix: '' }, namespace).rangeEnd : concatBytes(namespace, rangeEnd);
    return { ...prefixed, rangeEnd: end };
  });
}

export function removeNamespace<Response>(response: Response, namespace: Uint8Array): Response {
  if (namespace.length === 0) return response;
  return mapKeyed(response, ({ key }) => ({ key: withoutNamespace(key as Uint8Array, namespace) }));
}

/** Copies a message, with the changes for each part that has a key. */
function mapKeyed<T>(message: T, change: (part: Fields) => Fields): T {
  if (typeof message !== 'object' || message === null || message instanceof Uint8Array) return message;
  if (Array.isArray(message)) return message.map((item: unknown) => mapKeyed(item, change)) as T;
  const copy = Object.assign(Object.create(Object.getPrototypeOf(message)), message) as Record<string, unknown>;
  for (const [name, value] of Object.entries(copy)) copy[name] = mapKeyed(value, change);
  return Object.assign(copy, copy['key'] instanceof Uint8Array ? change(copy) : {}) as T;
}
