/** Computes tab completions, and holds the shell scripts that request them. */
import type { Command } from './context.ts';
import type { Flag } from './flags.ts';
import { globalFlags } from './global-flags.ts';

/** Scripts by shell. They call `leasectl __complete` with the words typed so far, the last one incomplete. */
export const completionScripts: Readonly<Record<string, string>> = {
  bash: `_leasectl() {
  # bash splits COMP_WORDS at "=" and ":", and replaces only the last part of such a word.
  local words=() word previous= IFS=$'\\n'
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD}"; do
    if [[ -n $previous && ($word == [=:]* || $previous == [=:]*) ]]; then words[\${#words[@]}-1]+=$word; else words+=("$word"); fi
    previous=$word
  done
  COMPREPLY=($(leasectl __complete "\${words[@]}" 2>/dev/null | cut -f1))
  if [[ $previous == = || $previous != *=* ]]; then COMPREPLY=("\${COMPREPLY[@]#*=}"); fi
}
complete -o default -F _leasectl leasectl
`,
  zsh: `#compdef leasectl
_leasectl() {
  local -a found
  found=("\${(@f)$(leasectl __complete "\${(@)words[2,CURRENT]}" 2>/dev/null | sed -e 's/:/\\\\:/g' -e $'s/\\t/:/')}")
  if [[ -n "$found" ]]; then _describe leasectl found; else _files; fi
}
compdef _leasectl leasectl
`,
  fish: `complete -c leasectl -a '(leasectl __complete (commandline -opc)[2..-1] (commandline -ct) 2>/dev/null)'
`,
  powershell: `Register-ArgumentCompleter -Native -CommandName leasectl -ScriptBlock {
  param($word, $line)
  $words = @($line.CommandElements | Select-Object -Skip 1 | ForEach-Object { $_.ToString() })
  if ($word -eq '') { $words += '""' }
  leasectl __complete @words 2>$null | ForEach-Object { ($_ -split "\\t")[0] }
}
`,
};

type Candidate = readonly [word: string, description: string];

/** The output of `leasectl __complete`: a line for each completion of the last word, with a tab and a description. */
export function formatCompletions(typed: readonly string[], commands: readonly Command[]): string {
  return findCandidates(typed, commands)
    .filter(([word]) => word.startsWith(typed.at(-1) ?? ''))
    .map(([word, description]) => (description === '' ? `${word}\n` : `${word}\t${description}\n`))
    .join('');
}

/** Returns the commands, flags or flag values that are valid in the position of the last word. */
function findCandidates(typed: readonly string[], commands: readonly Command[]): readonly Candidate[] {
  const last = typed.at(-1) ?? '';
  const before = typed.slice(0, -1).filter((word, index) => !word.startsWith('-') && !takesValue(typed[index - 1]));
  const command = commands.find(({ name }) => `${before.join(' ')} `.startsWith(`${name} `));
  const flags = [...(command?.flags ?? []), ...globalFlags];
  const choices = findFlag(typed.at(-2), flags)?.choices;
  if (choices !== undefined) return choices.map((choice) => [choice, '']);
  const flag = /^(--?[\w-]+)=/.exec(last)?.[1];
  if (flag !== undefined) return findFlag(flag, flags)?.choices?.map((choice) => [`${flag}=${choice}`, '']) ?? [];
  if (last.startsWith('-')) return flags.map(({ name, summary }) => [`--${name}`, summary]);
  if (command !== undefined) return [];
  const next = commands.flatMap(({ name, summary }): readonly Candidate[] => {
    const words = name.split(' ');
    if (before.some((word, i) => words[i] !== word)) return [];
    const word = words[before.length];
    return word === undefined ? [] : [[word, words.length > before.length + 1 ? '' : summary]];
  });
  return [...new Map(next)];
}

function takesValue(word: string | undefined): boolean {
  return (findFlag(word, globalFlags)?.kind ?? 'switch') !== 'switch';
}

function findFlag(word: string | undefined, flags: readonly Flag[]): Flag | undefined {
  return flags.find(({ name, short }) => word === `--${name}` || (short !== undefined && word === `-${short}`));
}
