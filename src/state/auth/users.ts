/**
 * Users, roles, and whether they count (etcd: server/auth/store.go); replicated like keys. Owns their changes, with etcd's checks in etcd's
 * order. What a user may do is decided in `permits.ts`.
 */
import { unreachable } from '../../base/assert.ts';
import { byteString, compareBytes, emptyBytes } from '../../base/bytes.ts';
import type { Unsealed } from '../image-fields.ts';
import { ImageQueue } from '../image-queue.ts';
import { type Refused, refused } from '../kv.ts';
import type { DoneResult } from '../outcome.ts';
import { isSumOf } from '../recount.ts';
import { type AuthChange, authGrowthBytes, authQuotaBytes } from './change.ts';
import {
  type AuthRecord,
  type AuthSettings,
  type Permission,
  type Role,
  roleRecord,
  settingsRecord,
  type User,
  userRecord,
} from './codec.ts';
import { isPermissible, type Ranges, rangesOf } from './ranges.ts';

/** The user and the role that may do everything. The role need not be made. */
export const root = 'root';

/** More are refused. The last is in quota bytes: a role is one record. */
export const authLimits = {
  usersMax: 100_000,
  rolesMax: 10_000,
  permissionsPerRoleMax: 10_000,
  nameBytesMax: 1_024,
  roleBytesMax: 8 * 1024 * 1024,
} as const;

/** What a user may read and write. */
export type Allowed = Readonly<Record<'read' | 'write', Ranges>>;

const done: DoneResult = { type: 'done', touched: 1 };
const ignored: DoneResult = { type: 'done', touched: 0 };

export class Users {
  #settings: AuthSettings = { enabled: false, revision: 1, tokenKey: emptyBytes };
  /** The settings have a record, from the first change on. */
  #recorded = false;
  readonly #users = new Map<string, User>();
  readonly #roles = new Map<string, Role>();
  /** By name, made when first asked for. */
  readonly #allowed = new Map<string, Allowed>();
  #sizeBytes = 0;
  /** Records for the image, and their sum. */
  readonly records = new ImageQueue();

  get settings(): AuthSettings {
    return this.#settings;
  }

  /** Whether callers are judged. */
  get enabled(): boolean {
    return this.#settings.enabled;
  }

  /** Quota bytes. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  user(name: string): User | undefined {
    return this.#users.get(name);
  }

  role(name: string): Role | undefined {
    return this.#roles.get(name);
  }

  /** Names in byte order, here and below. */
  userNames(): string[] {
    return inOrder([...this.#users.keys()]);
  }

  roleNames(): string[] {
    return inOrder([...this.#roles.keys()]);
  }

  /** The union of what the user's roles allow. Another object after each change of it. */
  allowed(user: User): Allowed {
    let allowed = this.#allowed.get(user.name);
    if (allowed === undefined) {
      const permissions = user.roles.flatMap((role) => this.#roles.get(role)?.permissions ?? []);
      allowed = { read: rangesOf(permissions, 'read'), write: rangesOf(permissions, 'write') };
      this.#allowed.set(user.name, allowed);
    }
    return allowed;
  }

  apply(change: AuthChange): DoneResult | Refused {
    switch (change.action) {
      case 'enable':
        return this.#enable(change.secret);
      case 'disable':
        if (!this.enabled) return ignored;
        this.#set({ ...this.#settings, enabled: false, revision: this.#settings.revision + 1 });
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

  /** Whether the users match their sum. */
  get isSound(): boolean {
    return isSumOf(this.records.sum, this.allRecords());
  }

  /** All current image records. */
  allRecords(): Unsealed[] {
    const settings = this.#recorded ? [settingsRecord(this.#settings)] : [];
    return [...settings, ...[...this.#users.values()].map(userRecord), ...[...this.#roles.values()].map(roleRecord)];
  }

  /** Restores a record of an image. */
  restore(record: AuthRecord): void {
    if ('settings' in record) {
      this.#settings = record.settings;
      this.#recorded = true;
      this.records.addToSum(settingsRecord(record.settings));
    } else if ('user' in record) {
      this.#users.set(record.user.name, record.user);
      this.#sizeBytes += authQuotaBytes(record.user.name);
      this.records.addToSum(userRecord(record.user));
    } else {
      this.#roles.set(record.role.name, record.role);
      this.#sizeBytes += sizeOf(record.role);
      this.records.addToSum(roleRecord(record.role));
    }
  }

  #enable(tokenKey: Uint8Array): DoneResult | Refused {
    // After a restore there is no key: the first login brings one.
    if (this.enabled && this.#settings.tokenKey.length > 0) return ignored;
    const user = this.#users.get(root);
    if (user === undefined) return refused('rootUserMissing');
    if (!user.roles.includes(root)) return refused('rootRoleMissing');
    this.#set({ ...this.#settings, enabled: true, tokenKey: Uint8Array.from(tokenKey) });
    // Nobody was judged meanwhile, so whatever was concluded from these is old.
    this.#allowed.clear();
    return done;
  }

  #addUser({ action, user: name, secret }: AuthChange): DoneResult | Refused {
    if (name === '') return refused('userEmpty');
    if (this.#users.has(name)) return refused('userExists');
    if (this.#users.size >= authLimits.usersMax || isLong(name)) return refused('tooManyUsers');
    const since = this.#advance();
    const withoutPassword = action === 'addUserWithoutPassword';
    this.#putUser({ name, hash: Uint8Array.from(secret), withoutPassword, since, roles: [] });
    return done;
  }

  #changeUser({ action, user: name, role, secret }: AuthChange): DoneResult | Refused {
    const isOfRoot = name === root && (action === 'deleteUser' || (action === 'revokeRole' && role === root));
    if (this.enabled && isOfRoot) return refused('badAuthChange');
    const user = this.#users.get(name);
    if (user === undefined) return refused('userNotFound');
    if (action === 'deleteUser') {
      this.#advance();
      this.#users.delete(name);
      this.#allowed.delete(name);
      this.#sizeBytes -= authQuotaBytes(name);
      this.records.removeRecord(userRecord(user));
    } else if (action === 'changePassword') {
      const hash = user.withoutPassword ? user.hash : Uint8Array.from(secret);
      this.#putUser({ ...user, hash, since: this.#advance() });
    } else if (action === 'grantRole') {
      if (role !== root && !this.#roles.has(role)) return refused('roleNotFound');
      if (user.roles.includes(role)) return ignored;
      this.#advance();
      this.#putUser({ ...user, roles: inOrder([...user.roles, role]) });
    } else {
      if (!user.roles.includes(role)) return refused('roleNotGranted');
      this.#advance();
      this.#putUser({ ...user, roles: user.roles.filter((each) => each !== role) });
    }
    return done;
  }

  #addRole(name: string): DoneResult | Refused {
    if (name === '') return refused('roleEmpty');
    if (this.#roles.has(name)) return refused('roleExists');
    if (this.#roles.size >= authLimits.rolesMax || isLong(name)) return refused('tooManyUsers');
    this.#advance();
    this.#putRole({ name, permissions: [] });
    return done;
  }

  #changeRole(change: AuthChange): DoneResult | Refused {
    const { action, role: name, access } = change;
    if (this.enabled && action === 'deleteRole' && name === root) return refused('badAuthChange');
    if (action === 'grantPermission' && !isPermissible(byteString(change.key), byteString(change.rangeEnd)))
      return refused('badAuthChange');
    const role = this.#roles.get(name);
    if (role === undefined) return refused('roleNotFound');
    if (action === 'deleteRole') {
      this.#deleteRole(role);
      return done;
    }
    const others = role.permissions.filter((each) => compareRanges(each, change) !== 0);
    if (action === 'revokePermission') {
      if (others.length === role.permissions.length) return refused('permissionNotGranted');
      this.#advance();
      this.#putRole({ name, permissions: others });
      return done;
    }
    const bytes = sizeOf({ name, permissions: others }) + authGrowthBytes(change);
    if (others.length >= authLimits.permissionsPerRoleMax || bytes > authLimits.roleBytesMax)
      return refused('tooManyUsers');
    const [key, rangeEnd] = [Uint8Array.from(change.key), Uint8Array.from(change.rangeEnd)];
    this.#advance();
    this.#putRole({ name, permissions: [...others, { key, rangeEnd, access }].sort(compareRanges) });
    return done;
  }

  #deleteRole(role: Role): void {
    this.#advance();
    this.#roles.delete(role.name);
    this.#sizeBytes -= sizeOf(role);
    this.records.removeRecord(roleRecord(role));
    for (const user of this.#users.values()) {
      if (user.roles.includes(role.name))
        this.#putUser({ ...user, roles: user.roles.filter((each) => each !== role.name) });
    }
  }

  /** Counts a change. Returns its revision. */
  #advance(): number {
    const revision = this.#settings.revision + 1;
    this.#set({ ...this.#settings, revision });
    return revision;
  }

  #set(settings: AuthSettings): void {
    this.#replace(this.#recorded ? settingsRecord(this.#settings) : undefined, settingsRecord(settings));
    this.#recorded = true;
    this.#settings = settings;
  }

  #putUser(user: User): void {
    const before = this.#users.get(user.name);
    this.#replace(before && userRecord(before), userRecord(user));
    if (before === undefined) this.#sizeBytes += authQuotaBytes(user.name);
    this.#users.set(user.name, user);
    this.#allowed.delete(user.name);
  }

  #putRole(role: Role): void {
    const before = this.#roles.get(role.name);
    this.#replace(before && roleRecord(before), roleRecord(role));
    this.#sizeBytes += sizeOf(role) - (before === undefined ? 0 : sizeOf(before));
    this.#roles.set(role.name, role);
    this.#allowed.clear();
  }

  #replace(before: Unsealed | undefined, record: Unsealed): void {
    if (before !== undefined) this.records.takeFromSum(before);
    this.records.putRecord(record);
  }
}

function sizeOf({ name, permissions }: Role): number {
  return permissions.reduce((sum, { key, rangeEnd }) => sum + authQuotaBytes('', key, rangeEnd), authQuotaBytes(name));
}

function isLong(name: string): boolean {
  return Buffer.byteLength(name) > authLimits.nameBytesMax;
}

/** UTF-8's order, which is not that of JavaScript's strings. */
function inOrder(names: string[]): string[] {
  return names.sort((a, b) => compareBytes(Buffer.from(a), Buffer.from(b)));
}

function compareRanges(a: Omit<Permission, 'access'>, b: Omit<Permission, 'access'>): number {
  return compareBytes(a.key, b.key) || compareBytes(a.rangeEnd, b.rangeEnd);
}
