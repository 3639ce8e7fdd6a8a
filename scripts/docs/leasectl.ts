/** The leasectl reference, from the command definitions. */
import { groups } from '../../src/tools/cli/command-table.ts';
import type { Command } from '../../src/tools/cli/context.ts';
import { exitCodes } from '../../src/tools/cli/exit.ts';
import type { Flag } from '../../src/tools/cli/flags.ts';
import { globalFlags } from '../../src/tools/cli/global-flags.ts';
import { code, codeBlock, paragraphs, prose, type Sections, table } from './markdown.ts';

const exitMeanings: Readonly<Record<keyof typeof exitCodes, string>> = {
  ok: 'Success',
  error: 'A request or check failed or timed out, or a command or flag is unknown',
  badConnection: 'There are no endpoints, the login failed, or `lease keep-alive` failed',
  badInput: 'Invalid input, such as a syntax error in `txn`',
  badFeature: 'Unsupported output format or option value',
  interrupted: 'The command was interrupted, the server canceled a watch, or a snapshot failed',
  lockBusy: '`lock --no-wait` or `lock --wait` did not get the lock',
  badArgs: 'Missing, invalid or conflicting arguments',
};

export function leasectlSections(): Sections {
  const exits = Object.entries(exitCodes).map(([name, number]) => [
    String(number),
    exitMeanings[name as keyof typeof exitCodes],
  ]);
  return {
    'global flags': flagTable(globalFlags),
    'exit codes': table(['Code', 'Meaning'], exits),
    commands: paragraphs(...groups.flatMap(({ title, commands }) => [`## ${title}`, ...commands.map(describeCommand)])),
  };
}

function describeCommand({ name, usage = '', summary, about = '', examples = [], flags = [] }: Command): string {
  return paragraphs(
    `### ${name}`,
    code(`leasectl ${name} ${usage}`.trimEnd()),
    prose(`${summary}. ${about}`.trimEnd()),
    flagTable(flags),
    codeBlock('sh', examples.map((example) => `leasectl ${example.replaceAll('\n  ', '\n')}`).join('\n')),
  );
}

function flagTable(flags: readonly Flag[]): string {
  const rows = flags.map(({ name, short, kind, defaultValue, summary }) => [
    code(`${short === undefined ? '' : `-${short}, `}--${name}${kind === 'switch' ? '' : `=${kind.toUpperCase()}`}`),
    ['0', '0s', 'false'].includes(defaultValue) ? '' : code(defaultValue),
    prose(summary),
  ]);
  return table(['Flag', 'Default', 'Description'], rows);
}
