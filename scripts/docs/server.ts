/** The server reference, from the flag tables and the programs' help. */
import { execFileSync } from 'node:child_process';
import { type MemberFlag, namesAndAliases } from '../../src/server/config/flags/definition.ts';
import { memberFlags } from '../../src/server/config/flags/flags.ts';
import { root } from '../steps.ts';
import { code, codeBlock, prose, type Sections, table } from './markdown.ts';

export function serverSections(): Sections {
  return {
    flags: table(['Flag and variable', 'Default', 'Description'], flagsWith('used').map(flagRow)),
    'ignored flags': tableByReason(flagsWith('ignored')),
    'rejected flags': tableByReason(flagsWith('rejected')),
    init: help('dist/bin/leasehold.js', 'init'),
    restore: help('dist/bin/leasehold.js', 'restore'),
    launcher: help('dist/bin/cluster.js'),
  };
}

function flagsWith(level: MemberFlag['support']): readonly MemberFlag[] {
  return memberFlags.filter(({ support }) => support === level);
}

function flagRow({ name, alias, defaultValue, text, isExtension }: MemberFlag): readonly string[] {
  const variable = `LEASEHOLD_${name.toUpperCase().replaceAll('-', '_')}`;
  const notes = `${isExtension ? '. Not in etcd.' : ''}${alias === undefined ? '' : `. Alias: --${alias}.`}`;
  return [`${code(`--${name}`)}<br>${code(variable)}`, code(defaultValue), prose(text + notes)];
}

function tableByReason(flags: readonly MemberFlag[]): string {
  const rows = [...new Set(flags.map(({ text }) => text))].map((reason) => {
    const names = flags.filter(({ text }) => text === reason).flatMap(namesAndAliases);
    return [names.map((name) => code(`--${name}`)).join(', '), prose(reason)];
  });
  return table(['Flags', 'Reason'], rows);
}

/** The environment is empty, because the launcher's help depends on npm's variables. */
function help(...command: readonly string[]): string {
  return codeBlock(
    'text',
    execFileSync(process.execPath, [...command, '--help'], { cwd: root, env: {}, encoding: 'utf8' }),
  );
}
