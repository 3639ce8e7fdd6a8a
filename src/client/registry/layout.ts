/** Key and value formats for service instances, compatible with other registries. Undecodable entries are skipped. */

import { invalidArgument } from '../errors.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { parseJson } from '../values.ts';

/** An instance to register. */
export interface InstanceInput {
  /** `host:port` for clients. */
  readonly addr: string;
  /**
   * Distinguishes the instances of a service; by default the address. go-zero: decimal digits, by default the lease's
   * id.
   */
  readonly id?: string | undefined;
  /** Any JSON value. Kratos: an object of strings. go-zero: not supported. */
  readonly metadata?: unknown;
  /** Kratos only. */
  readonly version?: string | undefined;
  /** Kratos only: each `scheme://host:port`; by default `grpc://` and the address. */
  readonly endpoints?: readonly string[] | undefined;
}

/** A registered instance, which any client may have written. */
export interface Instance {
  readonly service: string;
  readonly id: string;
  readonly addr: string;
  /** Undefined if the instance has no metadata. */
  readonly metadata: unknown;
  /** Empty if the format has no version. */
  readonly version: string;
  readonly endpoints: readonly string[];
  /** The key, without the client's namespace. */
  readonly key: string;
  /** Id of the key's lease; 0 if it has none and so does not expire. */
  readonly lease: bigint;
}

/** The decoded value of an instance. */
export interface Read {
  readonly addr: string;
  readonly metadata?: unknown;
  readonly version?: string;
  readonly endpoints?: readonly string[];
}

/** A format for instances. */
export interface Layout {
  /** Default prefix of all service keys. */
  readonly prefix: string;
  /**
   * Returns the part of the key after the service's name and a `/`. `lease` is the id of the key's lease, or 0 if the
   * result is for `encode`. Throws `invalid_argument` for an unusable id.
   */
  idOf(instance: InstanceInput, lease: bigint): string;
  /**
   * Returns the value to store. `id` is `idOf(instance, 0n)`, because the value is reused under every lease. If `idOf`
   * uses the lease, `id` therefore differs from the id in the key and should not be stored. Throws `invalid_argument`
   * for fields that the format cannot hold.
   */
  encode(service: string, id: string, instance: InstanceInput): string;
  /**
   * Returns undefined if the value is not an instance of the service. If it throws, the key is skipped too. The
   * registry passes `id`, the part of the key after the service's name and a `/`. If that contains a slash, the key may
   * belong to a nested service, such as `users/admin` under `users`.
   */
  decode(service: string, bytes: Uint8Array, id?: string): Read | undefined;
}

/** The built-in formats. */
export type LayoutName = 'grpc-naming' | 'go-zero' | 'kratos';

/**
 * etcd's `clientv3/naming`: `SERVICE/ADDR` → `{"Op":0,"Addr":…,"Metadata":…}`. Go ignores the case of field names, and
 * unknown fields. Names and ids may contain slashes, so the key `a/b/c` does not show whether its service is `a` or
 * `a/b`. The field `LeaseholdID` then has the id. A key without it belongs to every service above it, as in Go.
 */
const grpcNaming: Layout = {
  prefix: '',
  idOf: ({ id, addr }) => id ?? addr,
  encode: (service, id, { addr, metadata = null, ...other }) => {
    checkAddress(addr);
    rejectKratosFields(other);
    const isAmbiguous = `${service}${id}`.includes('/');
    return JSON.stringify({ Op: 0, Addr: addr, Metadata: metadata, LeaseholdID: isAmbiguous ? `${id}` : undefined });
  },
  decode: (_service, bytes, id) => {
    const fields = parseFields(bytes);
    const belongsToOtherService = (fields.get('leaseholdid') ?? id) !== id;
    if (belongsToOtherService) return undefined;
    const addr = fields.get('addr');
    // `Op` is the operation of etcd's endpoint manager, where 0 adds the address and 1 deletes it.
    const op = fields.get('op') ?? 0;
    if (typeof addr !== 'string' || addr === '' || op !== 0) return undefined;
    return { addr, metadata: fields.get('metadata') ?? undefined };
  },
};

/** go-zero's `core/discov`: `SERVICE/LEASE`, with a decimal lease id → the plain address. */
const goZero: Layout = {
  prefix: '',
  idOf: ({ id }, lease) => {
    if (id === undefined) return lease.toString();
    if (/^\d+$/.test(id)) return id;
    throw invalidArgument(`id ${JSON.stringify(id)}: go-zero ids must be decimal digits`);
  },
  encode: (_service, _id, { addr, id, metadata, ...other }) => {
    if (metadata !== undefined) throw invalidArgument('metadata is not supported by the go-zero layout');
    checkAddress(addr);
    rejectKratosFields(other);
    return addr;
  },
  decode: (_service, bytes, id = '') => {
    if (id.includes('/')) return undefined;
    const addr = decodeUtf8(bytes);
    const isPlainAddress = /^[^\s{}"]+$/.test(addr);
    return isPlainAddress ? { addr } : undefined;
  },
};

/**
 * Kratos' `contrib/registry/etcd`: `/microservices/NAME/ID` →
 * `{"id":…,"name":…,"version":…,"metadata":{…},"endpoints":["grpc://…"]}`.
 */
const kratos: Layout = {
  prefix: '/microservices/',
  idOf: ({ id, addr }) => id ?? addr,
  encode: (service, id, { addr, metadata = null, version = '', endpoints: given }) => {
    checkAddress(addr);
    const endpoints = given === undefined ? [`grpc://${addr}`] : given;
    if (!isStringMap(metadata)) throw invalidArgument('Kratos metadata must be an object whose values are strings');
    return JSON.stringify({ id, name: service, version, metadata, endpoints });
  },
  decode: (service, bytes) => {
    const fields = parseFields(bytes);
    const { endpoints, addr } = parseEndpoints(fields.get('endpoints'));
    if (fields.get('name') !== service || addr === undefined) return undefined;
    const version = fields.get('version');
    const metadata = fields.get('metadata') ?? undefined;
    return { addr, metadata, version: typeof version === 'string' ? version : '', endpoints };
  },
};

const layouts: Readonly<Record<LayoutName, Layout>> = { 'grpc-naming': grpcNaming, 'go-zero': goZero, kratos };

/** Throws `invalid_argument` for an unknown name. */
export function resolveLayout(format: LayoutName | Layout): Layout {
  if (typeof format !== 'string') return format;
  if (Object.hasOwn(layouts, format)) return layouts[format];
  const known = Object.keys(layouts).join(', ');
  throw invalidArgument(`format ${JSON.stringify(format)} is not one of ${known}`);
}

/** Fields of a JSON object by lower-case name; empty if it is not an object. */
function parseFields(bytes: Uint8Array): ReadonlyMap<string, unknown> {
  const value: unknown = parseJson(bytes);
  const object = typeof value === 'object' && value !== null && !Array.isArray(value) ? value : {};
  return new Map(Object.entries(object).map(([name, field]) => [name.toLowerCase(), field]));
}

/** The address is that of the first gRPC endpoint, or else of the first endpoint. */
function parseEndpoints(field: unknown): { readonly endpoints: readonly string[]; readonly addr: string | undefined } {
  const endpoints = Array.isArray(field) ? field.filter((each): each is string => typeof each === 'string') : [];
  const chosen = endpoints.find((each) => /^grpcs?:\/\//.test(each)) ?? endpoints[0] ?? '';
  return { endpoints, addr: /^[a-z][a-z0-9+.-]*:\/\/([^/?#]+)/.exec(chosen)?.[1] };
}

function isStringMap(metadata: unknown): boolean {
  if (metadata === null) return true;
  if (typeof metadata !== 'object' || Array.isArray(metadata)) return false;
  return Object.values(metadata).every((each) => typeof each === 'string');
}

function checkAddress(addr: unknown): void {
  if (typeof addr !== 'string') throw invalidArgument("an instance needs an address, such as { addr: 'host:80' }");
}

function rejectKratosFields({ version, endpoints }: Pick<InstanceInput, 'version' | 'endpoints'>): void {
  if (version !== undefined || endpoints !== undefined) {
    throw invalidArgument('version and endpoints are supported by the layout kratos only');
  }
}
