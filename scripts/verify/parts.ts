/** The parts of `npm run verify`. Each is a command that exits with 0 if its checks pass. */
import { Prng } from '../../src/base/prng.ts';
import { mutants } from '../../test/mutants/all.ts';
import { profiles } from '../../test/sim/schedule/profiles.ts';
import { selectRows } from '../matrix/rows.ts';

export interface Part {
  /** A name such as `sim:leases` can also be selected by `sim`. */
  readonly name: string;
  /** A shell command, to be run in the repository's root. */
  readonly command: string;
}

function npmPart(name: string, script: string, flags = ''): Part {
  return { name, command: `npm run ${script}${flags === '' ? '' : ` -- ${flags}`}` };
}

/** Profiles that are alike would have the same faults with the same seed, so each gets its own range. */
function simParts(names: readonly string[], count: number, seed: number, jobs: number): readonly Part[] {
  return names.map((name, index) =>
    npmPart(`sim:${name}`, 'sim', `--profile=${name} --seeds=${count} --seed=${seed + index * count} --jobs=${jobs}`),
  );
}

/** Everything that `.ci/run` leaves out. `jobs` is the number of processes for the simulations. */
export function allParts(seed: number, jobs: number): readonly Part[] {
  const seedFlags = `--seed=${seed} --jobs=${jobs}`;
  return [
    npmPart('tests', 'test', '--extended'),
    npmPart('model', 'model'),
    ...simParts(Object.keys(profiles), 20, seed, jobs),
    npmPart('api-sim', 'sim:api', `--seeds=1000 ${seedFlags}`),
    npmPart('once-sim', 'sim:api', `--once --seeds=8 ${seedFlags}`),
    npmPart('enrollment-sim', 'sim:api', `--enrollment --seeds=2000 ${seedFlags}`),
    npmPart('holders:simulated', 'holders', `--rounds=2000 ${seedFlags}`),
    npmPart('holders:real', 'holders', `--real --rounds=20 --seed=${seed}`),
    npmPart('mutants', 'mutants', '--minutes=10'),
    npmPart('matrix:faults', 'chaos:matrix', '--product=leasehold'),
    ...['name', 'haproxy'].map((via) => npmPart(`matrix:${via}`, 'chaos:matrix', `--product=leasehold --via=${via}`)),
    npmPart('matrix:frozen', 'chaos:matrix', '--product=leasehold leader-frozen-keepalive follower-frozen-keepalive'),
    npmPart('matrix:healthy', 'chaos:matrix', '--product=leasehold healthy --minutes=5'),
    npmPart('chaos', 'chaos', `--minutes=10 --seed=${seed}`),
    npmPart('soak', 'chaos', `--soak --minutes=40 --seed=${seed}`),
    npmPart('members', 'members', `--rounds=5 --seed=${seed}`),
    npmPart('damage', 'damage', `--seed=${seed}`),
    npmPart('fuzz', 'fuzz'),
    npmPart('compat', 'compat'),
    npmPart('upgrades', 'upgrades'),
    ...['chart', 'chart-upgrade', 'systemd', 'kubelet'].map((name) => npmPart(`kit:${name}`, 'kit', name)),
    ...['root', 'nobody'].map((user) => ({ name: `anywhere:${user}`, command: `scripts/test-anywhere.sh ${user}` })),
  ];
}

/** A few minutes of the same checks, chosen by the seed. */
export function sampleParts(seed: number, jobs: number): readonly Part[] {
  const random = new Prng(BigInt(seed));
  const choose = (count: number, names: readonly string[]): readonly string[] => {
    const chosen = new Set<string>();
    while (chosen.size < count) chosen.add(random.pick(names));
    return [...chosen];
  };
  // The search for a harmless bug ends only at its time limit.
  const harmful = mutants.flatMap(({ id, equivalent }) => (equivalent === undefined ? [id] : []));
  const rows = selectRows([]).map(({ name }) => name);
  return [
    ...simParts(choose(3, Object.keys(profiles)), 2, seed, jobs),
    npmPart('api-sim', 'sim:api', `--seeds=20 --seed=${seed} --jobs=${jobs}`),
    npmPart('mutants', 'mutants', `--only=${choose(5, harmful).join()}`),
    npmPart('matrix', 'chaos:matrix', `--product=leasehold ${choose(2, rows).join(' ')}`),
  ];
}

/** The parts with the given names, or all if there are none. Throws if a name matches nothing. */
export function selectParts(parts: readonly Part[], names: readonly string[]): readonly Part[] {
  const matches = ({ name }: Part, word: string): boolean => name === word || name.startsWith(`${word}:`);
  const unknown = names.find((word) => !parts.some((part) => matches(part, word)));
  if (unknown !== undefined) throw new Error(`there is no part "${unknown}" (--list names them)`);
  return parts.filter((part) => names.length === 0 || names.some((word) => matches(part, word)));
}
