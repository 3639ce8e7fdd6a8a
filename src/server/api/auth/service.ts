/** etcd's Auth service: authentication, users and roles. Passwords are hashed here, before anything is proposed. */
import { randomBytes } from 'node:crypto';
import { emptyBytes } from '../../../base/bytes.ts';
import { root } from '../../../core/state/auth/store.ts';
import { accessTypes, authChange } from '../../../core/store/commands/auth-change.ts';
import type { Command } from '../../../core/store/commands/command.ts';
import type { Permission } from '../../../core/store/records/auth-record.ts';
import type { Method } from '../../../transport/rpc/service.ts';
import type { MaybePromise } from '../../../transport/rpc/waiter.ts';
import type { CallContext } from '../call-context.ts';
import { type Api, unary, write } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import { normalizeBytes } from '../wire/convert.ts';
import { rpcError, throwIfDenied } from '../wire/errors.ts';
import type { Message, RpcName } from '../wire/messages.ts';
import { clientHost, type Logins } from './logins.ts';

/** The root role's implicit permission on all keys. */
const rootPermission: Permission = { key: emptyBytes, rangeEnd: Uint8Array.of(0), access: 'readWrite' };

export function authService({ member, headers }: Api, logins: Logins): ServiceMethods {
  const hashPassword = (user: string, password: string, ctx: CallContext): Promise<Uint8Array> =>
    logins.passwords.hash(password, { address: clientHost(ctx), user });
  /** Creates a method that proposes one auth change. Its response has only a header. */
  const writeMethod = <Name extends RpcName>(
    name: Name,
    toChange: (message: Message<`${Name}Request`>, ctx: CallContext) => MaybePromise<Command>,
  ): Method =>
    unary<RpcName>(name, async (message, ctx, bytes) => {
      const command = await toChange(message as Message<`${Name}Request`>, ctx);
      const { revision } = await write(member, command, 'done', ctx, bytes);
      return { header: headers.at(revision) };
    });
  return {
    '/etcdserverpb.Auth/Authenticate': unary('Authenticate', async ({ name, password }, ctx) => {
      const token = await logins.authenticate(name, password, ctx);
      return { header: headers.now(), token };
    }),
    '/etcdserverpb.Auth/AuthStatus': unary('AuthStatus', async (_, ctx) => {
      await member.barrier(ctx);
      const { enabled, revision } = member.state.users.settings;
      return { header: headers.now(), enabled, authRevision: revision };
    }),
    '/etcdserverpb.Auth/AuthEnable': writeMethod('AuthEnable', () => authChange('enable', { secret: randomBytes(32) })),
    '/etcdserverpb.Auth/AuthDisable': writeMethod('AuthDisable', () => authChange('disable')),
    '/etcdserverpb.Auth/UserAdd': writeMethod('AuthUserAdd', async ({ name: user, password, options }, ctx) => {
      if (options?.noPassword) return authChange('addUserWithoutPassword', { user });
      return authChange('addUser', { user, secret: await hashPassword(user, password, ctx) });
    }),
    '/etcdserverpb.Auth/UserChangePassword': writeMethod('AuthUserChangePassword', async ({ name, password }, ctx) => {
      // As in etcd, an empty password disables password login.
      if (password === '') return authChange('changePassword', { user: name });
      return authChange('changePassword', { user: name, secret: await hashPassword(name, password, ctx) });
    }),
    '/etcdserverpb.Auth/UserDelete': writeMethod('AuthUserDelete', ({ name }) =>
      authChange('deleteUser', { user: name }),
    ),
    '/etcdserverpb.Auth/UserGrantRole': writeMethod('AuthUserGrantRole', ({ user, role }) =>
      authChange('grantRole', { user, role }),
    ),
    '/etcdserverpb.Auth/UserRevokeRole': writeMethod('AuthUserRevokeRole', ({ name, role }) =>
      authChange('revokeRole', { user: name, role }),
    ),
    '/etcdserverpb.Auth/UserGet': unary('AuthUserGet', async ({ name }, ctx) => {
      await member.barrier(ctx);
      const { users, authorizer } = member.state;
      const { caller } = ctx;
      throwIfDenied(caller?.user === name ? authorizer.checkCaller(caller) : authorizer.checkRoot(caller));
      const user = users.user(name);
      if (user === undefined) throw rpcError('userNotFound');
      return { header: headers.now(), roles: user.roles };
    }),
    '/etcdserverpb.Auth/UserList': unary('AuthUserList', async (_, ctx) => {
      await member.barrier(ctx);
      throwIfDenied(member.state.authorizer.checkRoot(ctx.caller));
      return { header: headers.now(), users: member.state.users.userNames() };
    }),
    '/etcdserverpb.Auth/RoleAdd': writeMethod('AuthRoleAdd', ({ name }) => authChange('addRole', { role: name })),
    '/etcdserverpb.Auth/RoleDelete': writeMethod('AuthRoleDelete', ({ role }) => authChange('deleteRole', { role })),
    '/etcdserverpb.Auth/RoleGet': unary('AuthRoleGet', async ({ role: name }, ctx) => {
      await member.barrier(ctx);
      const { users, authorizer } = member.state;
      const hasRole = users.user(ctx.caller?.user ?? '')?.roles.includes(name) === true;
      throwIfDenied(hasRole ? authorizer.checkCaller(ctx.caller) : authorizer.checkRoot(ctx.caller));
      const role = users.role(name);
      if (role === undefined) throw rpcError('roleNotFound');
      const permissions = name === root ? [rootPermission] : role.permissions;
      return { header: headers.now(), perm: permissions.map(permissionMessage) };
    }),
    '/etcdserverpb.Auth/RoleList': unary('AuthRoleList', async (_, ctx) => {
      await member.barrier(ctx);
      throwIfDenied(member.state.authorizer.checkRoot(ctx.caller));
      return { header: headers.now(), roles: member.state.users.roleNames() };
    }),
    '/etcdserverpb.Auth/RoleGrantPermission': writeMethod('AuthRoleGrantPermission', ({ name: role, perm }) => {
      const access = accessTypes[perm?.permType ?? 0];
      if (perm === null || access === undefined) throw rpcError('permissionNotGiven');
      const range = { key: normalizeBytes(perm.key), rangeEnd: normalizeBytes(perm.rangeEnd) };
      return authChange('grantPermission', { role, ...range, access });
    }),
    '/etcdserverpb.Auth/RoleRevokePermission': writeMethod('AuthRoleRevokePermission', ({ role, key, rangeEnd }) =>
      authChange('revokePermission', { role, key: normalizeBytes(key), rangeEnd: normalizeBytes(rangeEnd) }),
    ),
  };
}

function permissionMessage({ key, rangeEnd, access }: Permission): Message<'Permission'> {
  return { permType: accessTypes.indexOf(access), key, rangeEnd };
}
