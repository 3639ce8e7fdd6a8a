/** Commands about the tool itself: `version`, `options` and `completion`. */
import { release } from '../../../base/release.ts';
import { completionScripts } from '../completion.ts';
import type { Command } from '../context.ts';
import { generalError } from '../exit.ts';
import { optionsHelp } from '../help.ts';

/** The version of leasectl, equal to that in package.json (a test compares them). */
export const toolVersion = release;
/** The supported version of etcd's API. */
const apiVersion = '3.7';

const version: Command = {
  name: 'version',
  summary: 'Print the versions of leasectl and its API',
  async run({ sink }) {
    sink.out(`leasectl version: ${toolVersion}\nAPI version: ${apiVersion}\n`);
  },
};

const options: Command = {
  name: 'options',
  summary: 'Print the global flags',
  async run({ sink, style }) {
    sink.out(optionsHelp(style));
  },
};

const completion: Command = {
  name: 'completion',
  usage: `<${Object.keys(completionScripts).join('|')}>`,
  summary: 'Print a shell completion script',
  examples: [
    'completion bash > /etc/bash_completion.d/leasectl',
    'completion zsh > ~/.zfunc/_leasectl',
    'completion fish > ~/.config/fish/completions/leasectl.fish',
    'completion powershell >> $PROFILE',
  ],
  async run({ args, sink }) {
    const [shell = ''] = args;
    const script = Object.hasOwn(completionScripts, shell) ? completionScripts[shell] : undefined;
    if (script === undefined || args.length !== 1) {
      throw generalError(`name one shell: ${Object.keys(completionScripts).join(', ')}`);
    }
    sink.out(script);
  },
};

export const toolCommands: readonly Command[] = [completion, options, version];
