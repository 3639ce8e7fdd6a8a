/** etcd's Auth service: logins, and changes and lists of users and roles. Passwords are hashed here, before anything is proposed. */
import { randomBytes } from 'node:crypto';
import { emptyBytes } from '../../base/bytes.ts';
import { type AuthAction, accesses, authChange } from '../../state/auth/change.ts';
import type { Permission } from '../../state/auth/codec.ts';
import { root } from '../../state/auth/users.ts';
import type { Sparse, WireType } from '../../wire/codec.ts';
import { bytesOf } from '../../wire/convert.ts';
import { rpcError } from '../../wire/errors.ts';
import { type Answer, type Message, wire } from '../../wire/messages.ts';
import type { CallContext, Method } from '../../wire/transport.ts';
import { mustPass } from '../callers.ts';
import { Headers } from '../header.ts';
import type { Member } from '../member.ts';
import { unary } from '../method.ts';
import type { Served } from '../needs.ts';
import { write } from '../write.ts';
import { addressOf, type Logins } from './logins.ts';

type Change = Parameters<typeof authChange>[1];

/** What root may do with everything. */
const rootPermission: Permission = { key: emptyBytes, rangeEnd: Uint8Array.of(0), access: 'readWrite' };

export function authService(member: Member, logins: Logins): Served {
  const headers = new Headers(member);
  const { passwords } = logins;
  /** A method that proposes one change. */
  const changing = <Request>(
    request: WireType<Request>,
    answer: WireType<Answer>,
    changeOf: (message: Request, ctx: CallContext) => Promise<readonly [AuthAction, Change?]>,
  ): Method =>
    unary(request, answer, async (message, ctx, bytes) => {
      const command = authChange(...(await changeOf(message, ctx)));
      const { revision } = await write(member, command, 'done', ctx, bytes);
      return { header: headers.at(revision) };
    });
  /** A method that reads what all members agree on. */
  const reading = <Request, Told extends Answer>(
    request: WireType<Request>,
    answer: WireType<Told>,
    read: (message: Request, ctx: CallContext) => Sparse<Omit<Told, 'header'>>,
  ): Method =>
    unary(request, answer, async (message, ctx) => {
      await member.barrier(ctx);
      return { ...(read(message, ctx) as object), header: headers.now() } as Sparse<Told>;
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
    '/etcdserverpb.Auth/AuthStatus': reading(wire.AuthStatusRequest, wire.AuthStatusResponse, () => {
      const { enabled, revision } = member.state.users.settings;
      return { enabled, authRevision: revision };
    }),
    '/etcdserverpb.Auth/AuthEnable': changing(wire.AuthEnableRequest, wire.AuthEnableResponse, async () => [
      'enable',
      { secret: randomBytes(32) },
    ]),
    '/etcdserverpb.Auth/AuthDisable': changing(wire.AuthDisableRequest, wire.AuthDisableResponse, async () => [
      'disable',
    ]),
    '/etcdserverpb.Auth/UserAdd': changing(wire.AuthUserAddRequest, wire.AuthUserAddResponse, async (message, ctx) => {
      const { name: user, password, options } = message;
      if (options?.noPassword) return ['addUserWithoutPassword', { user }];
      return ['addUser', { user, secret: await passwords.hash(password, { address: addressOf(ctx), user }) }];
    }),
    '/etcdserverpb.Auth/UserChangePassword': changing(
      wire.AuthUserChangePasswordRequest,
      wire.AuthUserChangePasswordResponse,
      async ({ name: user, password }, ctx) => [
        'changePassword',
        // As in etcd, an empty one fits nobody.
        password === ''
          ? { user }
          : { user, secret: await passwords.hash(password, { address: addressOf(ctx), user }) },
      ],
    ),
    '/etcdserverpb.Auth/UserDelete': changing(
      wire.AuthUserDeleteRequest,
      wire.AuthUserDeleteResponse,
      async ({ name: user }) => ['deleteUser', { user }],
    ),
    '/etcdserverpb.Auth/UserGrantRole': changing(
      wire.AuthUserGrantRoleRequest,
      wire.AuthUserGrantRoleResponse,
      async ({ user, role }) => ['grantRole', { user, role }],
    ),
    '/etcdserverpb.Auth/UserRevokeRole': changing(
      wire.AuthUserRevokeRoleRequest,
      wire.AuthUserRevokeRoleResponse,
      async ({ name, role }) => ['revokeRole', { user: name, role }],
    ),
    '/etcdserverpb.Auth/UserGet': reading(wire.AuthUserGetRequest, wire.AuthUserGetResponse, ({ name }, ctx) => {
      const { users, permits } = member.state;
      const { caller } = ctx;
      mustPass(caller?.user === name ? permits.callerDenial(caller) : permits.rootDenial(caller));
      const user = users.user(name);
      if (user === undefined) throw rpcError('userNotFound');
      return { roles: user.roles };
    }),
    '/etcdserverpb.Auth/UserList': reading(wire.AuthUserListRequest, wire.AuthUserListResponse, (_, { caller }) => {
      mustPass(member.state.permits.rootDenial(caller));
      return { users: member.state.users.userNames() };
    }),
    '/etcdserverpb.Auth/RoleAdd': changing(
      wire.AuthRoleAddRequest,
      wire.AuthRoleAddResponse,
      async ({ name: role }) => ['addRole', { role }],
    ),
    '/etcdserverpb.Auth/RoleDelete': changing(
      wire.AuthRoleDeleteRequest,
      wire.AuthRoleDeleteResponse,
      async ({ role }) => ['deleteRole', { role }],
    ),
    '/etcdserverpb.Auth/RoleGet': reading(
      wire.AuthRoleGetRequest,
      wire.AuthRoleGetResponse,
      ({ role: name }, { caller }) => {
        const { users, permits } = member.state;
        const own = users.user(caller?.user ?? '')?.roles.includes(name) === true;
        mustPass(own ? permits.callerDenial(caller) : permits.rootDenial(caller));
        const role = users.role(name);
        if (role === undefined) throw rpcError('roleNotFound');
        return { perm: (name === root ? [rootPermission] : role.permissions).map(permissionMessage) };
      },
    ),
    '/etcdserverpb.Auth/RoleList': reading(wire.AuthRoleListRequest, wire.AuthRoleListResponse, (_, { caller }) => {
      mustPass(member.state.permits.rootDenial(caller));
      return { roles: member.state.users.roleNames() };
    }),
    '/etcdserverpb.Auth/RoleGrantPermission': changing(
      wire.AuthRoleGrantPermissionRequest,
      wire.AuthRoleGrantPermissionResponse,
      async (message) => {
        const { name: role, perm } = message;
        const access = accesses[perm?.permType ?? 0];
        if (perm === null || access === undefined) throw rpcError('permissionNotGiven');
        return ['grantPermission', { role, key: bytesOf(perm.key), rangeEnd: bytesOf(perm.rangeEnd), access }];
      },
    ),
    '/etcdserverpb.Auth/RoleRevokePermission': changing(
      wire.AuthRoleRevokePermissionRequest,
      wire.AuthRoleRevokePermissionResponse,
      async (message) => {
        const { role, key, rangeEnd } = message;
        return ['revokePermission', { role, key: bytesOf(key), rangeEnd: bytesOf(rangeEnd) }];
      },
    ),
  };
}

function permissionMessage({ key, rangeEnd, access }: Permission): Message<'Permission'> {
  return { permType: accesses.indexOf(access), key, rangeEnd };
}
