/** `leasectl role …`: roles, and the keys they may read and write. */

import type { ResponseOf } from '../../../client/wire/codec.ts';
import { PermissionType } from '../../../proto/generated/enums.ts';
import { type Command, type Context, requireNoArguments, requireOneArgument } from '../context.ts';
import { badArgs } from '../exit.ts';
import { rangeFlags, toWireRange } from '../kv-requests.ts';
import type { ResponseView, SimpleStyle } from '../output/output.ts';
import type { Piece } from '../output/text.ts';

/** Indexed by etcd's enum values. */
const permissionTypes: readonly string[] = Object.keys(PermissionType);
const { READ, WRITE, READWRITE } = PermissionType;

type Permission = ResponseOf<'roleGet'>['perm'][number];

function rangeLine({ key, rangeEnd }: Permission, { showName }: SimpleStyle): readonly Piece[] {
  if (rangeEnd.length === 0) return ['\t', showName(key), '\n'];
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  const isPrefix = key.length > 0 && Buffer.from(toWireRange({ prefix: key }).rangeEnd).equals(rangeEnd);
  const prefix = isPrefix ? [' (prefix ', showName(key), ')'] : [];
  return ['\t[', showName(key), ', ', ...(isOpen ? ['<open ended>'] : [showName(rangeEnd), ')']), ...prefix, '\n'];
}

/** Formats the permissions of a role. The root role has no permission list, because it may access every key. */
export function roleView(role: string, message: ResponseOf<'roleGet'>): ResponseView<'AuthRoleGetResponse'> {
  const { perm } = message;
  const isRoot = role === 'root' && perm.length === 0;
  const rangeLines = (kind: number, style: SimpleStyle): readonly Piece[] =>
    isRoot
      ? ['\t[, <open ended>\n']
      : perm
          .filter(({ permType }) => permType === kind || permType === READWRITE)
          .flatMap((each) => rangeLine(each, style));
  return {
    type: 'AuthRoleGetResponse',
    message,
    simple: (style) => [
      `Role ${style.showName(role)}\nKV Read:\n`,
      ...rangeLines(READ, style),
      'KV Write:\n',
      ...rangeLines(WRITE, style),
    ],
    fields: (lines) => {
      for (const { permType, key, rangeEnd } of perm) {
        lines
          // etcdctl prints a second space before this value.
          .plain('PermType', ` ${permissionTypes[permType] ?? permType}`)
          .quoted('Key', key)
          .quoted('RangeEnd', rangeEnd);
      }
    },
  };
}

const add: Command = {
  name: 'role add',
  usage: '<role>',
  summary: 'Add a role',
  async run(context) {
    const name = requireOneArgument(context, 'role add command requires role name as its argument');
    context.output.confirm(await context.call('roleAdd', { name }, 'once'), `Role ${name} created`);
  },
};

const remove: Command = {
  name: 'role delete',
  usage: '<role>',
  summary: 'Delete a role',
  async run(context) {
    const role = requireOneArgument(context, 'role delete command requires role name as its argument');
    context.output.confirm(await context.call('roleDelete', { role }, 'once'), `Role ${role} deleted`);
  },
};

const get: Command = {
  name: 'role get',
  usage: '<role>',
  summary: 'Show the permissions of a role',
  async run(context) {
    const role = requireOneArgument(context, 'role get command requires role name as its argument');
    context.output.show(roleView(role, await context.call('roleGet', { role }, 'read')));
  },
};

const list: Command = {
  name: 'role list',
  summary: 'List all roles',
  async run(context) {
    requireNoArguments(context, 'role list command requires no arguments');
    const message = await context.call('roleList', {}, 'read');
    context.output.show({
      type: 'AuthRoleListResponse',
      message,
      simple: ({ showName }) => message.roles.map((role) => `${showName(role)}\n`),
      fields: (lines) => lines.list('Roles', message.roles),
    });
  },
};

/** The key range of a permission; an empty key means the first possible one. */
function permissionRange({ values }: Context, key: string, end: string | undefined): Omit<Permission, 'permType'> {
  const [prefix, fromKey] = [values.isOn('prefix'), values.isOn('from-key')];
  if (prefix && fromKey) throw badArgs('--from-key and --prefix flags are mutually exclusive');
  if (end !== undefined && (prefix || fromKey)) {
    throw badArgs(`unexpected endkey argument with --${prefix ? 'prefix' : 'from-key'} flag`);
  }
  if (prefix || fromKey) return toWireRange(prefix ? { prefix: key } : { from: key });
  return { key: key === '' ? Buffer.of(0) : Buffer.from(key), rangeEnd: Buffer.from(end ?? '') };
}

const grant: Command = {
  name: 'role grant-permission',
  usage: '<role> <read|write|readwrite> <key> [endkey]',
  summary: 'Grant a role access to a key or range',
  examples: ['role grant-permission ops readwrite config/ --prefix'],
  flags: rangeFlags,
  async run(context) {
    const [name, kind, key, end] = context.args;
    if (name === undefined || kind === undefined || key === undefined) {
      throw badArgs('role grant command requires role name, permission type, and key [endkey] as its argument');
    }
    const permType = permissionTypes.indexOf(kind.toUpperCase());
    if (permType < 0) throw badArgs(`invalid permission type: ${kind}; use read, write or readwrite`);
    const perm = { permType, ...permissionRange(context, key, end) };
    const message = await context.call('roleGrantPermission', { name, perm }, 'once');
    context.output.confirm(message, `Role ${name} updated`);
  },
};

const revoke: Command = {
  name: 'role revoke-permission',
  usage: '<role> <key> [endkey]',
  summary: "Revoke a role's access to a key or range",
  flags: rangeFlags,
  async run(context) {
    const [role, keyArgument, end] = context.args;
    if (role === undefined || keyArgument === undefined) {
      throw badArgs('role revoke-permission command requires role name and key [endkey] as its argument');
    }
    const { key, rangeEnd } = permissionRange(context, keyArgument, end);
    const message = await context.call('roleRevokePermission', { role, key, rangeEnd }, 'once');
    const endText = Buffer.from(rangeEnd).toString();
    const range = endText === '\0' ? `[${keyArgument}, <open ended>` : `[${keyArgument}, ${endText})`;
    const subject = endText === '' ? `Permission of key ${keyArgument}` : `Permission of range ${range}`;
    context.output.confirm(message, `${subject} is revoked from role ${role}`);
  },
};

export const roleCommands: readonly Command[] = [list, get, add, remove, grant, revoke];
