/** `leasectl auth …` and `user …`: authentication and users. */

import { LeaseError } from '../../../client/errors.ts';
import { escapeControls } from '../../../client/listing/escape.ts';
import { type Command, type Context, requireNoArguments, requireOneArgument } from '../context.ts';
import { badArgs } from '../exit.ts';
import { type Flag, switchFlag, valueFlag } from '../flags.ts';
import { roleView } from './role.ts';

const status: Command = {
  name: 'auth status',
  summary: 'Show whether authentication is enabled',
  async run(context) {
    requireNoArguments(context, 'auth status command does not accept any arguments');
    const message = await context.call('authStatus', {}, 'read');
    const { enabled, authRevision } = message;
    context.output.show({
      type: 'AuthStatusResponse',
      message,
      simple: () => [`Authentication Status: ${enabled}\nAuthRevision: ${authRevision}\n`],
      fields: (lines) => lines.plain('Enabled', enabled).plain('AuthRevision', authRevision),
    });
  },
};

const enable: Command = {
  name: 'auth enable',
  summary: 'Enable authentication; the user root must exist',
  prints: 'anything',
  async run(context) {
    requireNoArguments(context, 'auth enable command does not accept any arguments');
    try {
      await context.call('authEnable', {}, 'once');
    } catch (error) {
      // As in etcdctl: if the user root lacks the role root, create and grant that role.
      if (!(error instanceof LeaseError) || !error.message.includes('root user does not have root role')) throw error;
      // The role may exist already. If it is missing because of another error, the grant fails.
      await context.call('roleAdd', { name: 'root' }, 'once').catch(() => {});
      await context.call('userGrantRole', { user: 'root', role: 'root' }, 'once');
      await context.call('authEnable', {}, 'once');
    }
    context.sink.out('Authentication Enabled\n');
  },
};

const disable: Command = {
  name: 'auth disable',
  summary: 'Disable authentication',
  prints: 'anything',
  async run(context) {
    requireNoArguments(context, 'auth disable command does not accept any arguments');
    await context.call('authDisable', {}, 'once');
    context.sink.out('Authentication Disabled\n');
  },
};

const interactive: Flag = {
  ...switchFlag('interactive', 'Ask for the password on the terminal; =false reads it from standard input'),
  defaultValue: 'true',
};

async function readNewPassword(context: Context, name: string): Promise<string> {
  if (!context.values.isOn('interactive')) {
    // As in etcdctl, the password is the first word of the first line.
    const input = Buffer.from(await context.input()).toString();
    return /^[ \t]*(\S*)/.exec(input)?.[1] ?? '';
  }
  const password = await context.promptSecret(`Password of ${name}: `);
  if (password === '') throw badArgs('empty password');
  const confirmation = await context.promptSecret(`Type password of ${name} again for confirmation: `);
  if (password !== confirmation) throw badArgs('given passwords are different');
  return password;
}

const userAdd: Command = {
  name: 'user add',
  usage: '<name>[:password]',
  summary: 'Add a user',
  examples: ['user add anna', 'user add svc --new-user-password="$PASSWORD"'],
  flags: [
    valueFlag('new-user-password', '', 'Password of the new user'),
    switchFlag('no-password', 'Create a user that authenticates with a client certificate'),
    interactive,
  ],
  async run(context) {
    const { values } = context;
    const argument = requireOneArgument(context, 'user add command requires user name as its argument');
    const noPassword = values.isOn('no-password');
    const flagPassword = values.text('new-user-password');
    const colon = argument.indexOf(':');
    // A colon separates name and password only if no flag determines the password.
    const hasInlinePassword = colon >= 0 && !noPassword && flagPassword === '';
    const name = hasInlinePassword ? argument.slice(0, colon) : argument;
    if (name === '') throw badArgs('empty user name is not allowed');
    let password = flagPassword;
    if (hasInlinePassword) password = argument.slice(colon + 1);
    else if (!noPassword && flagPassword === '') password = await readNewPassword(context, name);
    const request = { name, password: noPassword ? '' : password, options: { noPassword } };
    context.output.confirm(await context.call('userAdd', request, 'once'), `User ${name} created`);
  },
};

const userDelete: Command = {
  name: 'user delete',
  usage: '<name>',
  summary: 'Delete a user',
  async run(context) {
    const name = requireOneArgument(context, 'user delete command requires user name as its argument');
    context.output.confirm(await context.call('userDelete', { name }, 'once'), `User ${name} deleted`);
  },
};

const userGet: Command = {
  name: 'user get',
  usage: '<name>',
  summary: 'Show the roles of a user',
  flags: [switchFlag('detail', 'Also show the permissions of each role')],
  async run(context) {
    const name = requireOneArgument(context, 'user get command requires user name as its argument');
    const message = await context.call('userGet', { name }, 'read');
    if (context.values.isOn('detail')) {
      context.sink.out(`User: ${escapeControls(name)}\n`);
      for (const role of message.roles) {
        context.sink.out('\n');
        context.output.show(roleView(role, await context.call('roleGet', { role }, 'read')));
      }
      return;
    }
    context.output.show({
      type: 'AuthUserGetResponse',
      message,
      simple: ({ showName }) => [
        `User: ${showName(name)}\nRoles:`,
        ...message.roles.map((role) => ` ${showName(role)}`),
        '\n',
      ],
      fields: (lines) => {
        for (const role of message.roles) lines.quoted('Role', role);
      },
    });
  },
};

const userList: Command = {
  name: 'user list',
  summary: 'List all users',
  async run(context) {
    requireNoArguments(context, 'user list command requires no arguments');
    const message = await context.call('userList', {}, 'read');
    context.output.show({
      type: 'AuthUserListResponse',
      message,
      simple: ({ showName }) => message.users.map((user) => `${showName(user)}\n`),
      fields: (lines) => {
        for (const user of message.users) lines.quoted('User', user);
      },
    });
  },
};

const userPasswd: Command = {
  name: 'user passwd',
  usage: '<name>',
  summary: "Change a user's password",
  flags: [interactive],
  async run(context) {
    const name = requireOneArgument(context, 'user passwd command requires user name as its argument');
    const request = { name, password: await readNewPassword(context, name) };
    const message = await context.call('userChangePassword', request, 'once');
    context.output.confirm(message, 'Password updated');
  },
};

const userGrantRole: Command = {
  name: 'user grant-role',
  usage: '<name> <role>',
  summary: 'Grant a role to a user',
  async run(context) {
    const [user, role, ...extraArgs] = context.args;
    if (user === undefined || role === undefined || extraArgs.length > 0) {
      throw badArgs('user grant command requires user name and role name as its argument');
    }
    const message = await context.call('userGrantRole', { user, role }, 'once');
    context.output.confirm(message, `Role ${role} is granted to user ${user}`);
  },
};

const userRevokeRole: Command = {
  name: 'user revoke-role',
  usage: '<name> <role>',
  summary: 'Revoke a role from a user',
  async run(context) {
    const [name, role, ...extraArgs] = context.args;
    if (name === undefined || role === undefined || extraArgs.length > 0) {
      throw badArgs('user revoke-role requires user name and role name as its argument');
    }
    const message = await context.call('userRevokeRole', { name, role }, 'once');
    context.output.confirm(message, `Role ${role} is revoked from user ${name}`);
  },
};

export const authCommands: readonly Command[] = [
  status,
  enable,
  disable,
  userList,
  userGet,
  userAdd,
  userDelete,
  userPasswd,
  userGrantRole,
  userRevokeRole,
];
