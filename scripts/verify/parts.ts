/** The parts of `npm run verify`. Each is a command that exits with 0 if its checks pass. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { profiles } from '../../test/sim/fault-plan/profiles.ts';
import { root } from '../steps.ts';
import { areas, filesOfSuite, foldersOfArea } from '../test-areas.ts';
import type { Suite } from '../test-tags.ts';
import type { Dependencies } from './inputs.ts';

export interface Part extends Dependencies {
  /** A name such as `sim:leases` can also be selected by `sim`. */
  readonly name: string;
  /** A shell command, to be run in the repository's root. */
  readonly command: string;
}

/** The sources of `dist`. A part that starts a built program reaches them through no import. */
const product = ['src', 'cluster/launcher', 'scripts/programs.mjs', 'scripts/licenses.mjs', 'tsconfig.build.json'];
/** The deployment files, which tests reach through shell commands. */
const kit = ['containers', 'helm', 'kubernetes', 'monitoring', 'three-nodes'].map((name) => `cluster/${name}`);
const packaging = [...kit, 'examples', 'scripts/prepare.mjs'];
const testRunner = ['scripts/test.ts', 'vitest.config.ts'];

/** What the tests of an area use besides the product, their own folders, and the files that they import or name. */
const areaPaths: Readonly<Record<string, readonly string[]>> = {
  client: ['examples'],
  embed: ['examples'],
  deployment: packaging,
  'cluster-tools': ['cluster/chaos', 'examples'],
  other: [...packaging, 'scripts/bench'],
};

const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { scripts: Record<string, string> };

/** Depends on the script's program, on the product if the script builds it, and on `paths`. */
function npmPart(name: string, script: string, flags = '', paths: readonly string[] = []): Part {
  const line = scripts[script];
  if (line === undefined) throw new Error(`package.json has no script "${script}"`);
  return {
    name,
    command: `npm run ${script}${flags === '' ? '' : ` -- ${flags}`}`,
    paths: [...(line.match(/\S+\.ts\b/g) ?? []), ...(line.includes('--build') ? product : []), ...paths],
  };
}

/** Profiles that are alike would have the same faults with the same seed, so each gets its own range. */
function simParts(names: readonly string[], count: number, seed: number, jobs: number): readonly Part[] {
  return names.map((name, index) =>
    npmPart(`sim:${name}`, 'sim', `--profile=${name} --seeds=${count} --seed=${seed + index * count} --jobs=${jobs}`),
  );
}

function testPaths(suite: Suite, area?: string): readonly string[] {
  const folders = area === undefined ? packaging : [...foldersOfArea(area), ...(areaPaths[area] ?? [])];
  return [...testRunner, ...folders, ...filesOfSuite(suite, area).map(({ path }) => path)];
}

function testsPart(name: string, suite: Suite, area?: string): Part {
  const flags = `--suite=${suite}${area === undefined ? '' : ` --area=${area}`}`;
  return npmPart(name, 'test', flags, testPaths(suite, area));
}

function areasOf(suite: Suite): readonly string[] {
  return areas.filter((area) => filesOfSuite(suite, area).length > 0);
}

/** Everything that `.ci/run` leaves out. `jobs` is the number of processes for the simulations. */
export function allParts(seed: number, jobs: number): readonly Part[] {
  return [...deterministicParts(seed, jobs), ...realTimeParts(seed)];
}

/** A failure of these repeats with its seed. */
function deterministicParts(seed: number, jobs: number): readonly Part[] {
  const seedFlags = `--seed=${seed} --jobs=${jobs}`;
  const replayable = testsPart('replayable', 'replayable');
  return [
    ...simParts(Object.keys(profiles), 20, seed, jobs),
    npmPart('api-sim', 'sim:api', `--seeds=1000 ${seedFlags}`),
    npmPart('http-locks-sim', 'sim:api', `--http --seeds=2000 ${seedFlags}`),
    npmPart('once-sim', 'sim:api', `--once --seeds=8 ${seedFlags}`),
    npmPart('partitions-sim', 'sim:api', `--partitions --seeds=16 ${seedFlags}`),
    npmPart('enrollment-sim', 'sim:api', `--enrollment --seeds=2000 ${seedFlags}`),
    npmPart('holders:simulated', 'holders', `--rounds=2000 ${seedFlags}`),
    { ...replayable, command: `PROPERTY_SEED=${seed % 2 ** 31} ${replayable.command}`, ignoresPages: true },
    npmPart('model', 'model'),
    { ...npmPart('mutants', 'mutants', '--minutes=10'), ignoresPages: true },
  ];
}

/** The tests come first, and the longest runs last. */
function realTimeParts(seed: number): readonly Part[] {
  const matrixPart = (name: string, flags = ''): Part =>
    npmPart(`matrix:${name}`, 'chaos:matrix', `--product=leasehold ${flags}`.trimEnd(), ['scripts/matrix']);
  const chaosPart = (name: string, script: string, flags: string): Part =>
    npmPart(name, script, `${flags} --seed=${seed}`.trimStart(), ['cluster/chaos']);
  return [
    ...areasOf('real-time').map((area) => testsPart(`tests:${area}`, 'real-time', area)),
    npmPart('holders:real', 'holders', `--real --rounds=20 --seed=${seed}`, product),
    chaosPart('members', 'members', '--rounds=5'),
    chaosPart('damage', 'damage', ''),
    ...areasOf('extended').map((area) =>
      npmPart(`extended:${area}`, 'test', `--suite=extended --area=${area}`, testPaths('extended', area)),
    ),
    ...['root', 'nobody'].map(
      (user): Part => ({
        name: `anywhere:${user}`,
        command: `scripts/test-anywhere.sh ${user}`,
        paths: ['scripts/test-anywhere.sh', 'test', ...product, ...testPaths('quick')],
        ignoresPages: true,
      }),
    ),
    matrixPart('faults'),
    ...['name', 'haproxy'].map((via) => matrixPart(via, `--via=${via}`)),
    matrixPart('frozen', 'leader-frozen-keepalive follower-frozen-keepalive'),
    matrixPart('healthy', 'healthy --minutes=5'),
    chaosPart('chaos', 'chaos', '--minutes=10'),
    npmPart('compat', 'compat', '', ['scripts/compat']),
    ...['chart', 'chart-upgrade', 'systemd', 'kubelet'].map((name) =>
      npmPart(`kit:${name}`, 'kit', name, [...packaging, 'cluster/three-nodes/README.md']),
    ),
    npmPart('fuzz', 'fuzz', '', ['test/fuzz']),
    chaosPart('soak', 'chaos', '--soak --minutes=40'),
  ];
}

/** Bugs of different simulations, which the first seeds catch. `test/mutants` runs others. */
const sampledMutants = ['FC7', 'M24', 'E1b', 'Y1', 'U1'];

/** What CI adds to the fixed seeds of the replayable suite. The amount of work is fixed too. */
export function sampleParts(seed: number): readonly Part[] {
  return [
    ...simParts(['leases', 'disks', 'degraded'], 1, seed, 1),
    npmPart('api-sim', 'sim:api', `--seeds=10 --seed=${seed} --jobs=1`),
    // The seeds limit each search. The time limit is too long to end one that makes progress.
    npmPart('mutants', 'mutants', `--only=${sampledMutants.join()} --seeds=20 --minutes=30`),
  ];
}
