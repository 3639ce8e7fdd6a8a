/** Decides which parts of `npm run verify` are due, and why. */
import { SourceTree } from './inputs.ts';
import type { Part } from './parts.ts';
import type { PartResult } from './results.ts';

export interface DuePart extends Part {
  /** Why `--since` and `--resume` select it. */
  readonly reasons: readonly string[];
}

/** The parts with the given names, or all if there are none. Throws if a name matches nothing. */
export function selectByName(parts: readonly Part[], names: readonly string[]): readonly DuePart[] {
  const matches = ({ name }: Part, word: string): boolean => name === word || name.startsWith(`${word}:`);
  const unknown = names.find((word) => !parts.some((part) => matches(part, word)));
  if (unknown !== undefined) throw new Error(`there is no part "${unknown}" (--list names them)`);
  return parts
    .filter((part) => names.length === 0 || names.some((word) => matches(part, word)))
    .map((part) => ({ ...part, reasons: [] }));
}

/** The parts with an input among `changes`. */
export function selectChanged(
  parts: readonly DuePart[],
  contents: ReadonlyMap<string, Buffer>,
  changes: readonly string[],
): readonly DuePart[] {
  // A deleted file still selects the parts that name it or its folder.
  const tree = new SourceTree(new Map([...changes.map((path) => [path, Buffer.alloc(0)] as const), ...contents]));
  const changed = new Set(changes);
  return parts.flatMap((part) => {
    const [first, ...others] = tree.inputsOf(part).filter((path) => changed.has(path));
    if (first === undefined) return [];
    const reason = `${first}${others.length === 0 ? '' : ` and ${others.length} more`} changed`;
    return [{ ...part, reasons: [...part.reasons, reason] }];
  });
}

/** The parts that have not passed on their inputs. One that failed keeps its seed, which a new one could hide. */
export function selectUnfinished(
  parts: readonly DuePart[],
  tree: SourceTree,
  resultOf: (part: Part) => PartResult | undefined,
): readonly DuePart[] {
  return parts.flatMap((part) => {
    const due = (reason: string, command = part.command): DuePart[] => [
      { ...part, command, reasons: [...part.reasons, reason] },
    ];
    const result = resultOf(part);
    if (result === undefined) return due('has not run');
    if (result.passed) return result.digest === tree.digestOf(part) ? [] : due('passed on other inputs');
    const seedFlag = /(--seed|PROPERTY_SEED)=\d+/;
    const failedSeed = seedFlag.exec(result.command)?.[0];
    return due('failed', failedSeed === undefined ? part.command : part.command.replace(seedFlag, failedSeed));
  });
}
