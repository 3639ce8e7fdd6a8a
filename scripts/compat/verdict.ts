/** Compares a client's checks on leasehold with those on etcd. */
import { type Check, completionCheck } from './client.ts';

/** A known difference and its reason. */
export interface Gap {
  /** The clients and checks that it covers. */
  readonly client: RegExp;
  readonly check: RegExp;
  readonly reason: string;
}

export interface Failure {
  readonly check: string;
  readonly why: string;
  /** The reason, if it is a known gap. */
  readonly known?: string;
}

export interface Score {
  readonly passed: number;
  readonly of: number;
}

export interface Verdict {
  readonly ours: Score;
  readonly etcd: Score;
  /** Checks that pass on etcd but fail here. */
  readonly failures: readonly Failure[];
}

export function compareChecks(
  client: string,
  ours: readonly Check[],
  etcd: readonly Check[],
  gaps: readonly Gap[],
): Verdict {
  const failures = etcd.flatMap((theirs): readonly Failure[] => {
    if (theirs.failed !== undefined) return [];
    const why = describeFailure(
      ours.find(({ name }) => name === theirs.name),
      theirs,
    );
    if (why === undefined) return [];
    const known = gaps.find((gap) => gap.client.test(client) && gap.check.test(theirs.name))?.reason;
    return [{ check: theirs.name, why, ...(known === undefined ? {} : { known }) }];
  });
  // Failures reported only on leasehold's side count too. So does a crash on both sides, which leaves the remaining
  // checks undone.
  for (const { name, failed } of ours) {
    if (failed !== undefined && (name === completionCheck || !etcd.some((theirs) => theirs.name === name))) {
      failures.push({ check: name, why: failed });
    }
  }
  const names = new Set([...ours, ...etcd].map(({ name }) => name));
  const passed = (checks: readonly Check[]): number => checks.filter(({ failed }) => failed === undefined).length;
  if (failures.length === 0 && passed(ours) === 0) {
    failures.push({ check: completionCheck, why: 'no check passed on either server' });
  }
  const differing = failures.filter(({ check }) => ours.some((one) => one.name === check && one.failed === undefined));
  return {
    ours: { passed: passed(ours) - differing.length, of: names.size },
    etcd: { passed: passed(etcd), of: names.size },
    failures,
  };
}

/** Undefined if the result is the same as on etcd. */
function describeFailure(ours: Check | undefined, theirs: Check): string | undefined {
  if (ours === undefined) return 'was not reached';
  if (ours.failed !== undefined) return ours.failed;
  if (ours.observed === theirs.observed) return undefined;
  return firstDifference(ours.observed ?? '', theirs.observed ?? '');
}

/** Describes the first difference between two outputs, split at newlines and semicolons. */
export function firstDifference(ours: string, theirs: string): string {
  const parts = (text: string): readonly string[] => text.split(/\n|; /).filter((part) => part.trim() !== '');
  const [ourParts, etcdParts] = [parts(ours), parts(theirs)];
  const at = ourParts.findIndex((part, i) => part !== etcdParts[i]);
  const i = at < 0 ? ourParts.length : at;
  // If a program crashed, shows its panic.
  const panic = ourParts.find((part) => part.startsWith('panic: ') && !etcdParts.includes(part));
  return `${panic ?? ourParts[i] ?? 'nothing more'} | etcd: ${etcdParts[i] ?? 'nothing more'}`;
}
