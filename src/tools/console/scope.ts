/** Keeps who the user is and which keys they may use, and converts between full names and those in their namespace. */
import type { ByteRange } from '../../client/listing/key-scan.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { parseTeamUser } from '../../proto/team.ts';
import { ApiError, type ClusterStatus, callUnary } from './api.ts';
import { decodeBase64, formatError, formatList, shorten } from './format.ts';
import { prefixRange } from './keys.ts';
import type { Route } from './route.ts';

export interface Scope {
  /** Empty without authentication. */
  readonly user: string;
  /** Undefined if the user may read all keys. */
  readonly readable: readonly ByteRange[] | undefined;
  /** Empty unless the user may read exactly one prefix. */
  readonly namespace: string;
}

let scope: Scope = { user: '', readable: undefined, namespace: '' };

export const currentScope = (): Scope => scope;

/** Returns whether the user or their permissions have changed. */
export function recordScope({ user = '', readable: json }: Pick<ClusterStatus, 'user' | 'readable'>): boolean {
  const readable = json?.map(parseRange);
  const [only, ...others] = readable ?? [];
  const next = { user, readable, namespace: only === undefined || others.length > 0 ? '' : (prefixOf(only) ?? '') };
  const hasChanged = JSON.stringify(next) !== JSON.stringify(scope);
  if (hasChanged) scope = next;
  return hasChanged;
}

/** Returns undefined unless the range consists of the keys that begin with some text. */
function prefixOf({ key, rangeEnd }: ByteRange): string | undefined {
  const text = decodeUtf8(key);
  const range = prefixRange(text);
  return `${range.key} ${range.rangeEnd}` === `${key} ${rangeEnd}` ? text : undefined;
}

/** Whether one of the user's ranges contains this one. */
export function mayRead(range: ByteRange): boolean {
  return scope.readable?.some((each) => contains(each, range)) ?? true;
}

interface JsonRole {
  /** `permType` is absent for the permission to read. */
  readonly perm?: readonly { readonly permType?: string; readonly key?: string; readonly range_end?: string }[];
}

/** Looks the key up in the user's roles, which every user may read. Throws an `ApiError` without a quorum. */
export async function mayWrite(key: Uint8Array): Promise<boolean> {
  if (scope.user === '') return true;
  const { roles = [] } = await callUnary<{ readonly roles?: readonly string[] }>('/v3/auth/user/get', {
    name: scope.user,
  });
  const details = await Promise.all(roles.map((role) => callUnary<JsonRole>('/v3/auth/role/get', { role })));
  return details
    .flatMap(({ perm = [] }) => perm.filter(({ permType = 'READ' }) => permType !== 'READ'))
    .some((each) => contains(parseRange(each), { key, rangeEnd: new Uint8Array() }));
}

function parseRange({ key, range_end }: { readonly key?: string; readonly range_end?: string }): ByteRange {
  return { key: decodeBase64(key), rangeEnd: decodeBase64(range_end) };
}

function contains(outer: ByteRange, inner: ByteRange): boolean {
  // An empty end stands for the key alone, and a zero byte for no limit.
  const bounds = ({ key, rangeEnd }: ByteRange): readonly [string, string] => {
    const [from, to] = [String.fromCharCode(...key), String.fromCharCode(...rangeEnd)];
    return [from, to === '' ? `${from}\0` : to === '\0' ? '\uffff' : to];
  };
  const [[start, end], [from, to]] = [bounds(outer), bounds(inner)];
  return start <= from && to <= end;
}

export function withoutNamespace(name: string): string {
  return name.startsWith(scope.namespace) ? name.slice(scope.namespace.length) : name;
}

/** A full name as tables and events show it. */
export function shownName(name: string): string {
  return shorten(withoutNamespace(name));
}

/** What a command of `leasectl` calls this name. Only a team's file makes it add a namespace. */
export function commandName(name: string): string {
  return parseTeamUser(scope.user) === undefined ? name : withoutNamespace(name);
}

/** The full names that the user may mean. A name in a namespace can itself begin with the namespace. */
export function fullNames(typed: string): readonly [string, ...string[]] {
  const { namespace } = scope;
  return namespace !== '' && typed.startsWith(namespace) ? [namespace + typed, typed] : [namespace + typed];
}

/** An address that was typed may omit the namespace, as the names on the page do. */
export function withNamespace(route: Route): Route {
  const { view, namespace, name } = route;
  if (view === 'lock') return name.startsWith(scope.namespace) ? route : { ...route, name: scope.namespace + name };
  return namespace === '' && (view === 'job' || view === 'group') ? { ...route, namespace: scope.namespace } : route;
}

/** Whether a full name contains the filter, in either case. The namespace counts only if the filter begins with it. */
export function matchesFilter(name: string, filter: string): boolean {
  const text = withoutNamespace(name).toLowerCase();
  return text.includes(filter.toLowerCase()) || (filter.startsWith(scope.namespace) && name.startsWith(filter));
}

export function isDenial(error: unknown): boolean {
  return error instanceof ApiError ? error.status === 403 : /permission denied/.test(formatError(error));
}

/** Like `formatError`, but a denial says what the user may read. */
export function describeFailure(error: unknown): string {
  if (!isDenial(error)) return formatError(error);
  if (scope.readable === undefined) return 'Your user may not read any keys. An operator can grant it a role.';
  const prefixes = (scope.readable ?? []).flatMap((range) => prefixOf(range) ?? []).map((each) => shorten(each));
  const allowed = prefixes.length === 0 ? '' : ` You may read the names that begin with ${formatList(prefixes, 'or')}.`;
  return `Your user may not read this.${allowed}`;
}
