/** etcd's Auth service: authentication and the management of users and roles. Passwords are hashed here, before anything is proposed. */
import { randomBytes } from 'node:crypto';
import { emptyBytes } from '../../base/bytes.ts';
import { type AuthAction, accessTypes, authChange } from '../../state/auth/change.ts';
import type { Permission } from '../../state/auth/codec.ts';
import { root } from '../../state/auth/store.ts';
import type { ServiceMethods } from '../access-levels.ts';
import { ResponseHeaders } from '../header.ts';
import { throwIfDenied } from '../interceptors/auth.ts';
import type { Member } from '../member.ts';
import { unary, write } from '../method.ts';
import type { Sparse, WireType } from '../wire/codec.ts';
import { normalizeBytes } from '../wire/convert.ts';
import { rpcError } from '../wire/errors.ts';
import { type BaseResponse, type Message, wire } from '../wire/messages.ts';
import type { CallContext, Method } from '../wire/transport.ts';
import { clientHost, type Logins } from './logins.ts';

type Change = Parameters<typeof authChange>[1];

/** The root role's implicit permission on all keys. */
const rootPermission: Permission = { key: emptyBytes, rangeEnd: Uint8Array.of(0), access: 'readWrite' };

export function authService(member: Member, logins: Logins): ServiceMethods {
  const headers = new ResponseHeaders(member);
  const { passwords } = logins;
  /** Creates a method that proposes one auth change. */
  const writeMethod = <Request>(
    request: WireType<Request>,
    response: WireType<BaseResponse>,
    toChange: (message: Request, ctx: CallContext) => Promise<readonly [AuthAction, Change?]>,
  ): Method =>
    unary(request, response, async (message, ctx, bytes) => {
      const command = authChange(...(await toChange(message, ctx)));
      const { revision } = await write(member, command, 'done', ctx, bytes);
      return { header: headers.at(revision) };
    });
  /** Creates a method that performs a linearizable read. */
  const readMethod = <Request, Response extends BaseResponse>(
    request: WireType<Request>,
    response: WireType<Response>,
    read: (message: Request, ctx: CallContext) => Sparse<Omit<Response, 'header'>>,
  ): Method =>
    unary(request, response, async (message, ctx) => {
      await member.barrier(ctx);
      return { ...(read(message, ctx) as object), header: headers.now() } as Sparse<Response>;
    });
  return {
    '/etcdserverpb.Auth/Authenticate': unary(
      wire.AuthenticateRequest,
      wire.AuthenticateResponse,
      async ({ name, password }, ctx) => {
        const token = await logins.authenticate(name, password, ctx);
        return { header: headers.now(), token };
      },
    ),
    '/etcdserverpb.Auth/AuthStatus': readMethod(wire.AuthStatusRequest, wire.AuthStatusResponse, () => {
      const { enabled, revision } = member.state.users.settings;
      return { enabled, authRevision: revision };
    }),
    '/etcdserverpb.Auth/AuthEnable': writeMethod(wire.AuthEnableRequest, wire.AuthEnableResponse, async () => [
      'enable',
      { secret: randomBytes(32) },
    ]),
    '/etcdserverpb.Auth/AuthDisable': writeMethod(wire.AuthDisableRequest, wire.AuthDisableResponse, async () => [
      'disable',
    ]),
    '/etcdserverpb.Auth/UserAdd': writeMethod(
      wire.AuthUserAddRequest,
      wire.AuthUserAddResponse,
      async (message, ctx) => {
        const { name: user, password, options } = message;
        if (options?.noPassword) return ['addUserWithoutPassword', { user }];
        return ['addUser', { user, secret: await passwords.hash(password, { address: clientHost(ctx), user }) }];
      },
    ),
    '/etcdserverpb.Auth/UserChangePassword': writeMethod(
      wire.AuthUserChangePasswordRequest,
      wire.AuthUserChangePasswordResponse,
      async ({ name: user, password }, ctx) => [
        'changePassword',
        // As in etcd, an empty password disables password login.
        password === ''
          ? { user }
          : { user, secret: await passwords.hash(password, { address: clientHost(ctx), user }) },
      ],
    ),
    '/etcdserverpb.Auth/UserDelete': writeMethod(
      wire.AuthUserDeleteRequest,
      wire.AuthUserDeleteResponse,
      async ({ name: user }) => ['deleteUser', { user }],
    ),
    '/etcdserverpb.Auth/UserGrantRole': writeMethod(
      wire.AuthUserGrantRoleRequest,
      wire.AuthUserGrantRoleResponse,
      async ({ user, role }) => ['grantRole', { user, role }],
    ),
    '/etcdserverpb.Auth/UserRevokeRole': writeMethod(
      wire.AuthUserRevokeRoleRequest,
      wire.AuthUserRevokeRoleResponse,
      async ({ name, role }) => ['revokeRole', { user: name, role }],
    ),
    '/etcdserverpb.Auth/UserGet': readMethod(wire.AuthUserGetRequest, wire.AuthUserGetResponse, ({ name }, ctx) => {
      const { users, authorizer } = member.state;
      const { caller } = ctx;
      throwIfDenied(caller?.user === name ? authorizer.checkCaller(caller) : authorizer.checkRoot(caller));
      const user = users.user(name);
      if (user === undefined) throw rpcError('userNotFound');
      return { roles: user.roles };
    }),
    '/etcdserverpb.Auth/UserList': readMethod(wire.AuthUserListRequest, wire.AuthUserListResponse, (_, { caller }) => {
      throwIfDenied(member.state.authorizer.checkRoot(caller));
      return { users: member.state.users.userNames() };
    }),
    '/etcdserverpb.Auth/RoleAdd': writeMethod(
      wire.AuthRoleAddRequest,
      wire.AuthRoleAddResponse,
      async ({ name: role }) => ['addRole', { role }],
    ),
    '/etcdserverpb.Auth/RoleDelete': writeMethod(
      wire.AuthRoleDeleteRequest,
      wire.AuthRoleDeleteResponse,
      async ({ role }) => ['deleteRole', { role }],
    ),
    '/etcdserverpb.Auth/RoleGet': readMethod(
      wire.AuthRoleGetRequest,
      wire.AuthRoleGetResponse,
      ({ role: name }, { caller }) => {
        const { users, authorizer } = member.state;
        const hasRole = users.user(caller?.user ?? '')?.roles.includes(name) === true;
        throwIfDenied(hasRole ? authorizer.checkCaller(caller) : authorizer.checkRoot(caller));
        const role = users.role(name);
        if (role === undefined) throw rpcError('roleNotFound');
        return { perm: (name === root ? [rootPermission] : role.permissions).map(permissionMessage) };
      },
    ),
    '/etcdserverpb.Auth/RoleList': readMethod(wire.AuthRoleListRequest, wire.AuthRoleListResponse, (_, { caller }) => {
      throwIfDenied(member.state.authorizer.checkRoot(caller));
      return { roles: member.state.users.roleNames() };
    }),
    '/etcdserverpb.Auth/RoleGrantPermission': writeMethod(
      wire.AuthRoleGrantPermissionRequest,
      wire.AuthRoleGrantPermissionResponse,
      async (message) => {
        const { name: role, perm } = message;
        const access = accessTypes[perm?.permType ?? 0];
        if (perm === null || access === undefined) throw rpcError('permissionNotGiven');
        return [
          'grantPermission',
          { role, key: normalizeBytes(perm.key), rangeEnd: normalizeBytes(perm.rangeEnd), access },
        ];
      },
    ),
    '/etcdserverpb.Auth/RoleRevokePermission': writeMethod(
      wire.AuthRoleRevokePermissionRequest,
      wire.AuthRoleRevokePermissionResponse,
      async (message) => {
        const { role, key, rangeEnd } = message;
        return ['revokePermission', { role, key: normalizeBytes(key), rangeEnd: normalizeBytes(rangeEnd) }];
      },
    ),
  };
}

function permissionMessage({ key, rangeEnd, access }: Permission): Message<'Permission'> {
  return { permType: accessTypes.indexOf(access), key, rangeEnd };
}
