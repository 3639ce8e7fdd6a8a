/** Renders `--help`: an overview of all commands, or the description, examples and flags of one command. */
import type { Command, CommandGroup } from './context.ts';
import type { Flag } from './flags.ts';
import { globalFlags } from './global-flags.ts';
import type { Style } from './output/style.ts';

/** The global flags that the overview lists. */
const overviewFlags = ['endpoints', 'cluster-file', 'write-out', 'command-timeout', 'user'];

const firstColumnWidthMax = 30;
const wrapWidthMin = 20;

const overviewExamples = [
  'lock db -- ./backup  # one at a time, on any host',
  'locks  # who holds what',
  'jobs  # what ran, and what is overdue',
  'put worker/7 alive --ttl=60s',
  'get --prefix worker/',
];

/** Lists all commands, with one line per family: the commands that share a first word. */
export function overviewHelp(groups: readonly CommandGroup[], style: Style): string {
  const sections = groups.map(({ title, commands }) => {
    const firstWords = new Set(commands.map(({ name }) => name.split(' ')[0] ?? ''));
    const rows = [...firstWords].map((word): Row => {
      const secondWords = commands.flatMap(({ name }) =>
        name.startsWith(`${word} `) ? name.slice(word.length + 1) : [],
      );
      return [word, commands.find(({ name }) => name === word)?.summary ?? secondWords.join(', ')];
    });
    return section(title, rows, style);
  });
  const flags = globalFlags.filter(({ name }) => overviewFlags.includes(name));
  return [
    `leasectl manages the locks, jobs and keys of leasehold or etcd v3. It accepts etcdctl's commands and flags.\n`,
    `${usageLine('<command> [flags]', style)}\n`,
    ...sections,
    section('Global flags', flags.map(flagRow), style),
    section('Examples', overviewExamples.map(exampleRow), style),
    `${style.name('leasectl <command> --help')} describes a command. ${style.name('leasectl options')} lists all global flags.\n`,
  ].join('\n');
}

/** The commands of a family such as `lease` or `member`. */
export function familyHelp(family: string, commands: readonly Command[], style: Style): string {
  const subcommands = commands.filter(({ name }) => name.startsWith(`${family} `));
  const rows = subcommands.map(({ name, summary }): Row => [name, summary]);
  const footer = `${style.name(`leasectl ${family} <command> --help`)} shows examples and flags.\n`;
  return [`${usageLine(`${family} <command> [flags]`, style)}\n`, section('Commands', rows, style), footer].join('\n');
}

export function commandHelp(command: Command, style: Style): string {
  const { name, summary, about, examples = [], flags = [], usage = '' } = command;
  const words = [name, usage, '[flags]'].filter((word) => word !== '').join(' ');
  return [
    `${summary}.\n\n${usageLine(words, style)}\n`,
    ...(about === undefined ? [] : [`${about}\n`]),
    ...(examples.length === 0 ? [] : [section('Examples', examples.map(exampleRow), style)]),
    ...(flags.length === 0 ? [] : [section('Flags', flags.map(flagRow), style)]),
    `${style.name('leasectl options')} lists the global flags, such as --endpoints and -w json.\n`,
  ].join('\n');
}

export function optionsHelp(style: Style): string {
  return [
    section('Global flags', globalFlags.map(flagRow), style),
    'Each can also be set as a variable, such as LEASECTL_ENDPOINTS or ETCDCTL_ENDPOINTS. A flag overrides a variable.\n',
  ].join('\n');
}

type Row = readonly [string, string];

function usageLine(words: string, style: Style): string {
  return `${style.title('Usage')}  leasectl ${words}`;
}

/**
 * Two columns under a title. A first cell that is too long shifts the second cell of its row, which wraps at the
 * terminal's edge.
 */
function section(title: string, rows: readonly Row[], style: Style): string {
  const width = Math.min(firstColumnWidthMax, Math.max(...rows.map(([left]) => left.length)));
  const lines = rows.map(([left, right]) => {
    const gap = ' '.repeat(Math.max(2, width + 2 - left.length));
    const indent = 2 + left.length + gap.length;
    const wrapped = wrap(right, style.columns - indent).join(`\n${' '.repeat(indent)}`);
    return right === '' ? `  ${style.name(left)}\n` : `  ${style.name(left)}${gap}${wrapped}\n`;
  });
  return `${style.title(title)}\n${lines.join('')}`;
}

function wrap(text: string, columns: number): readonly string[] {
  if (text.length <= columns || columns < wrapWidthMin) return [text];
  const at = text.lastIndexOf(' ', columns);
  return at <= 0 ? [text] : [text.slice(0, at), ...wrap(text.slice(at + 1), columns)];
}

function exampleRow(example: string): Row {
  const [, line = example, comment] = /^(.*?)\s{2}(#[^\n]*)$/s.exec(example) ?? [];
  return [`leasectl ${line}`, comment ?? ''];
}

const placeholders: Readonly<Record<Flag['kind'], string>> = {
  switch: '',
  text: ' TEXT',
  number: ' N',
  duration: ' TIME',
  period: ' TIME',
  seconds: ' TIME',
  list: ' LIST',
};

function flagRow({ name, short, kind, defaultValue, summary }: Flag): Row {
  const hasZeroDefault = ['', '0', 'false'].includes(defaultValue);
  const left = `${short === undefined ? '    ' : `-${short}, `}--${name}${placeholders[kind]}`;
  return [left, hasZeroDefault ? summary : `${summary} (${defaultValue})`];
}
