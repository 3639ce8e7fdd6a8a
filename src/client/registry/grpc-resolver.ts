/**
 * A grpc-js name resolver: a channel to `leasehold:///users` connects to the instances of `users` and follows their
 * changes. The resolver API of grpc-js is experimental, so a test checks the installed version.
 */
import { experimental, Metadata, status } from '@grpc/grpc-js';
import { checkCall } from '../arguments/check.ts';
import { invalidArgument, LeaseError } from '../errors.ts';
import type { Instance } from './layout.ts';
import type { Registry, RegistryOptions } from './registry.ts';

export interface GrpcResolverOptions {
  /** Scheme of the targets; `leasehold` by default. Process-wide: a scheme's second registration replaces the first. */
  readonly scheme?: string | undefined;
  /** The registry to read, or options for creating one. The default format is `grpc-naming`. */
  readonly registry?: Registry | RegistryOptions | undefined;
}

type Listener = experimental.ResolverListener;

/** The part of a client that the resolver needs. */
export interface HasRegistry {
  registry(options?: RegistryOptions): Registry;
}

/**
 * Lets grpc-js channels find services by name. While the cluster is unreachable, and after the client is closed,
 * channels keep the last known instances. Set `round_robin` as below: the default of grpc-js, `pick_first`, stays with
 * one connection as long as it lasts.
 * @example
 * registerGrpcResolver(client);
 * const users = new Users('leasehold:///users', credentials.createInsecure(), {
 *   'grpc.service_config': '{"loadBalancingConfig":[{"round_robin":{}}]}',
 * });
 */
export function registerGrpcResolver(client: HasRegistry, options: GrpcResolverOptions = {}): void {
  checkCall('registerGrpcResolver(client, { scheme, registry }?)', [client, options]);
  const { scheme = 'leasehold', registry: given } = options || {};
  if (typeof experimental?.registerResolver !== 'function') {
    throw new LeaseError('unimplemented', 'this version of @grpc/grpc-js has no experimental.registerResolver');
  }
  if (!/^[a-z][a-z0-9+.-]*$/.test(scheme)) {
    throw invalidArgument(`scheme ${JSON.stringify(scheme)} is not a valid URI scheme`);
  }
  const registry = given !== undefined && 'watch' in given ? given : client.registry(given);

  class ServiceResolver implements experimental.Resolver {
    readonly #service: string;
    readonly #listener: Listener;
    #controller: AbortController | undefined;

    constructor({ path }: experimental.GrpcUri, listener: Listener) {
      this.#service = path;
      this.#listener = listener;
    }

    static getDefaultAuthority({ path }: experimental.GrpcUri): string {
      return encodeURIComponent(path.split('/').at(-1) ?? path);
    }

    updateResolution(): void {
      if (this.#controller !== undefined) return;
      this.#controller = new AbortController();
      void this.#follow(this.#controller);
    }

    destroy(): void {
      this.#controller?.abort();
      this.#controller = undefined;
    }

    async #follow({ signal }: AbortController): Promise<void> {
      // The listener must not be called before `updateResolution` returns.
      await Promise.resolve();
      let hasResolved = false;
      const onError = (error: unknown): void => {
        if (!hasResolved && !signal.aborted) this.#listener(resolutionFailure(this.#service, error), {}, null, '');
      };
      try {
        // `onError` is called for each failed attempt to list the instances, which the registry then retries.
        for await (const instances of registry.watch(this.#service, { signal, onError })) {
          if (signal.aborted) return;
          hasResolved = true;
          this.#publish(toEndpoints(instances));
        }
      } catch (error) {
        onError(error);
        // grpc-js calls `updateResolution` again later if it received no endpoints.
        if (!signal.aborted) this.#controller = undefined;
      }
    }

    /** An empty list is followed by an error. Without the error, calls under `round_robin` would wait indefinitely. */
    #publish(value: experimental.Endpoint[]): void {
      this.#listener({ ok: true, value }, {}, null, '');
      if (value.length === 0) this.#listener(resolutionFailure(this.#service, 'none is registered'), {}, null, '');
    }
  }

  experimental.registerResolver(scheme, ServiceResolver);
}

/** Skips addresses that are not `host:port`. */
function toEndpoints(instances: readonly Instance[]): experimental.Endpoint[] {
  const addresses = new Set(instances.map(({ addr }) => addr));
  return [...addresses].flatMap((addr) => {
    const parts = experimental.splitHostPort(addr);
    if (parts?.port === undefined) return [];
    return [{ addresses: [{ host: parts.host, port: parts.port }] }];
  });
}

function resolutionFailure(service: string, error: unknown): Parameters<Listener>[0] {
  const cause = error instanceof Error ? error.message : String(error);
  const details = `no instances of ${service}: ${cause}`;
  return { ok: false, error: { code: status.UNAVAILABLE, details, metadata: new Metadata() } };
}
