/**
 * The replicated users, roles and auth settings (etcd: server/auth/store.go). Changes are validated in the same order
 * as in etcd. `Authorizer` checks permissions against this store.
 *
 * Changes are counted by the *auth revision*, which is unrelated to the revision of the keys. A user's `since` is the
 * auth revision at which its password was set. A login records that number, so a new password ends the older logins.
 *
 * Each change also queues its backend record in `records`. It passes the record that it replaces, whose hash must leave
 * the state's digest.
 */
import { unreachable } from '../../../base/assert.ts';
import { byteString, compareBytes, emptyBytes } from '../../../base/bytes.ts';
import { type AuthChange, authGrowthBytes, authQuotaBytes } from '../../store/commands/auth-change.ts';
import type { DoneResult } from '../../store/commands/outcome.ts';
import { isValidPermissionRange, permittedRanges, type Ranges } from '../../store/mvcc/intervals.ts';
import { type Rejection, rejectWith } from '../../store/mvcc/kv-store.ts';
import {
  type AuthRecord,
  type AuthSettings,
  authRecord,
  type Permission,
  type Role,
  roleRecord,
  settingsRecord,
  type User,
  userRecord,
} from '../../store/records/auth-record.ts';
import type { RawRecord } from '../../store/records/fields.ts';
import { SmallStore } from '../../store/records/small-store.ts';

/** The name of the superuser and of its role. The role can be granted without being created. */
export const root = 'root';

/** Exceeding any gives `tooManyUsers`. A role's size (`roleQuotaBytes`) is limited because it is one record. */
export const authLimits = {
  usersMax: 100_000,
  rolesMax: 10_000,
  permissionsPerRoleMax: 10_000,
  nameBytesMax: 1_024,
  roleBytesMax: 8 * 1024 * 1024,
} as const;

export type UserPermissions = Readonly<Record<'read' | 'write', Ranges>>;

/** `touched` is 1 if the change had an effect. */
const done: DoneResult = { type: 'done', touched: 1 };
const ignored: DoneResult = { type: 'done', touched: 0 };

export class AuthStore extends SmallStore {
  #settings: AuthSettings = { enabled: false, revision: 1, tokenKey: emptyBytes };
  /** The settings have no backend record until the first change. */
  #hasRecord = false;
  readonly #users = new Map<string, User>();
  readonly #roles = new Map<string, Role>();
  /** Cached by user name. */
  readonly #permissionCache = new Map<string, UserPermissions>();
  #sizeBytes = 0;

  get settings(): AuthSettings {
    return this.#settings;
  }

  get enabled(): boolean {
    return this.#settings.enabled;
  }

  /** The bytes that users and roles count against the storage quota. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  user(name: string): User | undefined {
    return this.#users.get(name);
  }

  role(name: string): Role | undefined {
    return this.#roles.get(name);
  }

  /** User and role names are returned in byte order. */
  userNames(): string[] {
    return sortNames([...this.#users.keys()]);
  }

  roleNames(): string[] {
    return sortNames([...this.#roles.keys()]);
  }

  /** Returns the union of the user's role permissions. The object's identity changes whenever the permissions do. */
  effectivePermissions(user: User): UserPermissions {
    const cached = this.#permissionCache.get(user.name);
    if (cached !== undefined) return cached;
    const permissions = user.roles.flatMap((role) => this.#roles.get(role)?.permissions ?? []);
    const effective = { read: permittedRanges(permissions, 'read'), write: permittedRanges(permissions, 'write') };
    this.#permissionCache.set(user.name, effective);
    return effective;
  }

  apply(change: AuthChange): DoneResult | Rejection {
    switch (change.action) {
      case 'enable':
        return this.#enable(change.secret);
      case 'disable':
        if (!this.enabled) return ignored;
        // As in etcd, disabling raises the auth revision, and enabling does not.
        this.#putSettings({ ...this.#settings, enabled: false, revision: this.#settings.revision + 1 });
        return done;
      case 'addUser':
      case 'addUserWithoutPassword':
        return this.#addUser(change);
      case 'deleteUser':
      case 'changePassword':
      case 'grantRole':
      case 'revokeRole':
        return this.#changeUser(change);
      case 'addRole':
        return this.#addRole(change.role);
      case 'deleteRole':
      case 'grantPermission':
      case 'revokePermission':
        return this.#changeRole(change);
      default:
        return unreachable(change.action);
    }
  }

  /** Sets the key to sign auth tokens, if authentication is enabled without one. */
  addTokenKey(key: Uint8Array): DoneResult {
    if (!this.enabled || this.#settings.tokenKey.length > 0) return ignored;
    this.#putSettings({ ...this.#settings, tokenKey: Uint8Array.from(key) });
    return done;
  }

  allRecords(): RawRecord[] {
    const settings = this.#hasRecord ? [settingsRecord(this.#settings)] : [];
    return [...settings, ...[...this.#users.values()].map(userRecord), ...[...this.#roles.values()].map(roleRecord)];
  }

  restore(record: AuthRecord): void {
    this.records.addToSum(authRecord(record));
    if ('settings' in record) {
      this.#settings = record.settings;
      this.#hasRecord = true;
    } else if ('user' in record) {
      this.#users.set(record.user.name, record.user);
      this.#sizeBytes += authQuotaBytes(record.user.name);
    } else {
      this.#roles.set(record.role.name, record.role);
      this.#sizeBytes += roleQuotaBytes(record.role);
    }
  }

  #enable(tokenKey: Uint8Array): DoneResult | Rejection {
    // A restored cluster may have authentication enabled but no key to sign auth tokens. Logs of data format 8 and
    // below add one with `enable`.
    if (this.enabled && this.#settings.tokenKey.length > 0) return ignored;
    const user = this.#users.get(root);
    if (user === undefined) return rejectWith('rootUserMissing');
    if (!user.roles.includes(root)) return rejectWith('rootRoleMissing');
    this.#putSettings({ ...this.#settings, enabled: true, tokenKey: Uint8Array.from(tokenKey) });
    // `Authorizer` remembers which of these cached ranges cover all keys of a lease, and has missed the keys attached
    // while authentication was disabled. It compares the ranges by identity, so replacing them makes it check again.
    this.#permissionCache.clear();
    return done;
  }

  #addUser({ action, user: name, secret }: AuthChange): DoneResult | Rejection {
    if (name === '') return rejectWith('userEmpty');
    if (this.#users.has(name)) return rejectWith('userExists');
    if (this.#users.size >= authLimits.usersMax || isNameTooLong(name)) return rejectWith('tooManyUsers');
    const since = this.#incrementRevision();
    const withoutPassword = action === 'addUserWithoutPassword';
    this.#putUser({ name, hash: Uint8Array.from(secret), withoutPassword, since, roles: [] });
    return done;
  }

  #changeUser({ action, user: name, role, secret }: AuthChange): DoneResult | Rejection {
    const removesRoot = name === root && (action === 'deleteUser' || (action === 'revokeRole' && role === root));
    if (this.enabled && removesRoot) return rejectWith('badAuthChange');
    const user = this.#users.get(name);
    if (user === undefined) return rejectWith('userNotFound');
    if (action === 'deleteUser') {
      this.#incrementRevision();
      this.#users.delete(name);
      this.#permissionCache.delete(name);
      this.#sizeBytes -= authQuotaBytes(name);
      this.records.removeRecord(userRecord(user));
    } else if (action === 'changePassword') {
      // As in etcd, a user that was created without a password cannot be given one.
      const hash = user.withoutPassword ? user.hash : Uint8Array.from(secret);
      this.#putUser({ ...user, hash, since: this.#incrementRevision() });
    } else if (action === 'grantRole') {
      if (role !== root && !this.#roles.has(role)) return rejectWith('roleNotFound');
      if (user.roles.includes(role)) return ignored;
      this.#incrementRevision();
      this.#putUser({ ...user, roles: sortNames([...user.roles, role]) });
    } else {
      if (!user.roles.includes(role)) return rejectWith('roleNotGranted');
      this.#incrementRevision();
      this.#putUser({ ...user, roles: user.roles.filter((each) => each !== role) });
    }
    return done;
  }

  #addRole(name: string): DoneResult | Rejection {
    if (name === '') return rejectWith('roleEmpty');
    if (this.#roles.has(name)) return rejectWith('roleExists');
    if (this.#roles.size >= authLimits.rolesMax || isNameTooLong(name)) return rejectWith('tooManyUsers');
    this.#incrementRevision();
    this.#putRole({ name, permissions: [] });
    return done;
  }

  #changeRole(change: AuthChange): DoneResult | Rejection {
    const { action, role: name, access } = change;
    if (this.enabled && action === 'deleteRole' && name === root) return rejectWith('badAuthChange');
    if (action === 'grantPermission' && !isValidPermissionRange(byteString(change.key), byteString(change.rangeEnd))) {
      return rejectWith('badAuthChange');
    }
    const role = this.#roles.get(name);
    if (role === undefined) return rejectWith('roleNotFound');
    if (action === 'deleteRole') return this.#deleteRole(role);
    const others = role.permissions.filter((each) => compareRanges(each, change) !== 0);
    if (action === 'revokePermission') {
      if (others.length === role.permissions.length) return rejectWith('permissionNotGranted');
      this.#incrementRevision();
      this.#putRole({ name, permissions: others });
      return done;
    }
    const bytes = roleQuotaBytes({ name, permissions: others }) + authGrowthBytes(change);
    if (others.length >= authLimits.permissionsPerRoleMax || bytes > authLimits.roleBytesMax) {
      return rejectWith('tooManyUsers');
    }
    const [key, rangeEnd] = [Uint8Array.from(change.key), Uint8Array.from(change.rangeEnd)];
    this.#incrementRevision();
    this.#putRole({ name, permissions: [...others, { key, rangeEnd, access }].sort(compareRanges) });
    return done;
  }

  #deleteRole(role: Role): DoneResult {
    this.#incrementRevision();
    this.#roles.delete(role.name);
    this.#sizeBytes -= roleQuotaBytes(role);
    this.records.removeRecord(roleRecord(role));
    for (const user of this.#users.values()) {
      if (user.roles.includes(role.name)) {
        this.#putUser({ ...user, roles: user.roles.filter((each) => each !== role.name) });
      }
    }
    return done;
  }

  #incrementRevision(): number {
    const revision = this.#settings.revision + 1;
    this.#putSettings({ ...this.#settings, revision });
    return revision;
  }

  #putSettings(settings: AuthSettings): void {
    this.records.putRecord(settingsRecord(settings), this.#hasRecord ? settingsRecord(this.#settings) : undefined);
    this.#hasRecord = true;
    this.#settings = settings;
  }

  #putUser(user: User): void {
    const previous = this.#users.get(user.name);
    this.records.putRecord(userRecord(user), previous && userRecord(previous));
    if (previous === undefined) this.#sizeBytes += authQuotaBytes(user.name);
    this.#users.set(user.name, user);
    this.#permissionCache.delete(user.name);
  }

  #putRole(role: Role): void {
    const previous = this.#roles.get(role.name);
    this.records.putRecord(roleRecord(role), previous && roleRecord(previous));
    this.#sizeBytes += roleQuotaBytes(role) - (previous === undefined ? 0 : roleQuotaBytes(previous));
    this.#roles.set(role.name, role);
    this.#permissionCache.clear();
  }
}

function roleQuotaBytes({ name, permissions }: Role): number {
  return permissions.reduce((sum, { key, rangeEnd }) => sum + authQuotaBytes('', key, rangeEnd), authQuotaBytes(name));
}

function isNameTooLong(name: string): boolean {
  return Buffer.byteLength(name) > authLimits.nameBytesMax;
}

/** Sorts by UTF-8 bytes, which differs from JavaScript's string order. */
function sortNames(names: string[]): string[] {
  return names.sort((a, b) => compareBytes(Buffer.from(a), Buffer.from(b)));
}

function compareRanges(a: Omit<Permission, 'access'>, b: Omit<Permission, 'access'>): number {
  return compareBytes(a.key, b.key) || compareBytes(a.rangeEnd, b.rangeEnd);
}
