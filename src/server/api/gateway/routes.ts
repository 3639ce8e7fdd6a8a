/** Routes of the JSON gateway, read from the `google.api.http` options in `proto/`, so there is no second table. */

import type { Method, ServiceTable } from '../../../transport/rpc/service.ts';
import { declaredMethods, httpPaths, methodTypes } from '../wire/codec.ts';
import { type JsonMessage, JsonTypes } from './json/schema.ts';

export interface Route {
  /** `/etcdserverpb.KV/Range` */
  readonly name: string;
  /** Undefined if declared but not served. */
  readonly method: Method | undefined;
  readonly request: JsonMessage;
  readonly response: JsonMessage;
}

export function buildRoutes(table: ServiceTable): ReadonlyMap<string, Route> {
  const types = new JsonTypes();
  const routes = new Map<string, Route>();
  for (const name of declaredMethods().keys()) {
    const paths = httpPaths(name);
    if (paths.length === 0) continue;
    const { request, response } = methodTypes(name);
    const route: Route = {
      name,
      method: table[name],
      // Built when the path is first used.
      get request() {
        return types.lookup(request);
      },
      get response() {
        return types.lookup(response);
      },
    };
    for (const path of paths) routes.set(path, route);
  }
  return routes;
}
