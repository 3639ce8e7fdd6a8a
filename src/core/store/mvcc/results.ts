/** Builds the key-value lists of results. Small ones hold copies. Large ones refer to versions and copy on access. */
import { emptyBytes } from '../../../base/bytes.ts';
import type { KeyValue, VersionRefs } from '../commands/outcome.ts';
import { responseSize } from '../quota.ts';
import type { KeyVersion } from './memory/key-version.ts';

/** Results up to this size are copied at once, which costs less than deferring it. */
const smallResultBytes = 4096;

export function isSmallResult(versions: Iterable<KeyVersion>): boolean {
  let bytes = 0;
  for (const version of versions) {
    bytes += responseSize(version);
    if (bytes > smallResultBytes) return false;
  }
  return true;
}

/** Copies the key and value, because views would keep alive the whole block that the version shares with others. */
export function toKeyValue(version: KeyVersion, withValue = true): KeyValue {
  const key = Buffer.allocUnsafe(version.keyLength);
  version.copyKey(key, 0);
  const value = withValue ? Buffer.allocUnsafe(version.valueLength) : emptyBytes;
  if (withValue) version.copyValue(value as Buffer, 0);
  const { createRevision, modRevision, lease } = version;
  return { key, createRevision, modRevision, version: version.version, value, lease };
}

export function toKeyValues({ versions, withValues }: VersionRefs): KeyValue[] {
  const copies = new Array<KeyValue>(versions.length);
  for (let at = 0; at < copies.length; at++) copies[at] = toKeyValue(versions.at(at) as KeyVersion, withValues);
  return copies;
}

/** The fields of results that may be copied on access. */
interface LazyFields {
  readonly kvs: KeyValue[];
  readonly prevKvs: KeyValue[];
  readonly prevKv: KeyValue;
}

/** Shared because V8 creates a hidden class for each distinct getter, and frees it only in a full collection. */
const getters: { readonly [Name in keyof LazyFields]: (this: { readonly found: VersionRefs }) => LazyFields[Name] } = {
  kvs() {
    return toKeyValues(this.found);
  },
  prevKvs() {
    return toKeyValues(this.found);
  },
  prevKv() {
    return toKeyValues(this.found)[0] as KeyValue;
  },
};

/**
 * Attaches the version references to a result, plus a getter `name` that copies them. Only the getter is enumerable, so
 * the data appears once when the result is printed or compared.
 */
export function withLazyKvs<const Result extends object, Name extends keyof LazyFields>(
  result: Result,
  name: Name,
  found: VersionRefs,
): Result & Pick<LazyFields, Name> & { readonly found: VersionRefs } {
  Object.defineProperty(result, name, { get: getters[name], enumerable: true });
  return Object.defineProperty(result, 'found', { value: found }) as Result & LazyFields & { found: VersionRefs };
}
