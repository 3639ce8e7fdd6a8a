/** The definition of a server flag, and constructors for the flag tables. */

/**
 * - `used`: the flag has an effect.
 * - `ignored`: it only causes a warning.
 * - `rejected`: it is an error, because ignoring it would be unsafe or would start a different cluster.
 */
type FlagSupport = 'used' | 'ignored' | 'rejected';

/**
 * A `switch` needs no value. A `duration` is text such as 7s, or nanoseconds in a configuration file. etcd itself
 * ignores an `obsolete` flag, whose value is optional.
 */
type FlagKind = 'value' | 'switch' | 'duration' | 'obsolete';

export interface MemberFlag {
  readonly name: string;
  /** Name in earlier releases of etcd, which still works. */
  readonly alias?: string;
  readonly kind: FlagKind;
  readonly support: FlagSupport;
  /** Default as text; '' if it is derived from other flags. */
  readonly defaultValue: string;
  /** Help text; for an ignored or rejected flag, the reason for that. */
  readonly text: string;
  /** Values that match leasehold's behavior, and so cause no warning or error. */
  readonly harmless: readonly string[];
  /** True if etcd has no such flag. It then applies even if a configuration file is used. */
  readonly isExtension: boolean;
}

interface FlagOptions extends Partial<Pick<MemberFlag, 'kind' | 'harmless' | 'isExtension'>> {
  /** Whether the flag has an older name with the prefix `experimental-`. */
  readonly experimental?: boolean;
}

export function used(name: string, defaultValue: string, text: string, options: FlagOptions = {}): MemberFlag {
  const { kind = 'value', experimental = false, harmless = [], isExtension = false } = options;
  const alias = experimental ? { alias: `experimental-${name}` } : {};
  return { name, ...alias, kind, support: 'used', defaultValue, text, harmless: ['', ...harmless], isExtension };
}

export function usedSwitch(name: string, defaultValue: boolean, text: string, options?: FlagOptions): MemberFlag {
  return used(name, String(defaultValue), text, { ...options, kind: 'switch' });
}

/** Defines flags that are ignored for the same reason. `names` is space-separated. */
export function ignored(reason: string, names: string, options?: FlagOptions): readonly MemberFlag[] {
  return names.split(' ').map((name) => ({ ...used(name, '', reason, options), support: 'ignored' }));
}

export function rejected(reason: string, names: string, options?: FlagOptions): readonly MemberFlag[] {
  return ignored(reason, names, options).map((flag) => ({ ...flag, support: 'rejected' }));
}

/** All names of a flag, the newest first. */
export function namesAndAliases({ name, alias }: Pick<MemberFlag, 'name' | 'alias'>): readonly string[] {
  return alias === undefined ? [name] : [name, alias];
}
