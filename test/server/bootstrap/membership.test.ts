/**
 * A member's identity comes from the flags at bootstrap and from the data directory afterwards. Conflicts cause
 * warnings.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { computeMemberId } from '../../../src/core/raft/confchange/bootstrap.ts';
import { checkCanParticipate } from '../../../src/server/bootstrap/data-checks.ts';
import { flagConflictWarnings } from '../../../src/server/bootstrap/flag-warnings.ts';
import {
  foundingMember,
  initialClusterFromFlags,
  type NewMember,
  restartingMember,
} from '../../../src/server/bootstrap/membership.ts';
import { peerAddresses } from '../../../src/server/bootstrap/peer-addresses.ts';
import { checkPreconditions } from '../../../src/server/bootstrap/preconditions.ts';
import { type MemberConfig, readConfig } from '../../../src/server/config/config.ts';
import type { BootResult } from '../../../src/storage/boot.ts';
import { tempDir } from '../../support/temp.ts';

let home = '';
beforeEach(() => {
  home = tempDir('membership-');
});

function config(...argv: string[]): MemberConfig {
  const read = readConfig([`--data-dir=${join(home, 'data')}`, ...argv], {});
  if (read.type !== 'run') throw new Error(JSON.stringify(read));
  return read.config;
}
const bootstrap = (read: MemberConfig): NewMember => foundingMember(initialClusterFromFlags(read));
const list = '--initial-cluster=n1=http://127.0.0.1:2380,n2=http://h2:1,n3=http://h3:1';

/** The booted state of a new member. `names` maps initial names to those published since. */
function fakeBootResult(member: NewMember, names: Readonly<Record<string, string>> = {}): BootResult {
  const { clusterId, memberId, membership } = member;
  const published = membership.members.map(({ id, name }) => ({ id, name: names[name] ?? name, clientUrls: [] }));
  const booted = {
    identity: { clusterId, memberId, dataFormat: 1, generation: 1, boot: 2, bootToken: 1n },
    membership,
    machine: { memberAttributes: { list: () => published } },
    entries: [{}],
    base: { index: 0, term: 0 },
    needsSnapshot: false,
  };
  return booted as unknown as BootResult;
}

describe('bootstrap', () => {
  it('derives the member ID from the list, however the member spells its own address', () => {
    const { memberId, membership } = bootstrap(config('--name=n1', '--listen-peer-urls=http://localhost:2380', list));
    expect(memberId).toBe(computeMemberId('etcd-cluster', 'n1', ['http://127.0.0.1:2380']));
    expect(membership.configuration.voters).toContain(memberId);
  });

  it('rejects an invalid list, and an empty directory next to a misnamed one', { tags: ['posix'] }, async () => {
    const check = (...flags: string[]) => checkPreconditions(config(...flags), new AbortController().signal);
    await expect(check('--name=n9', list)).rejects.toThrow('does not include this member: --name is n9');
    mkdirSync(join(home, 'data\r', 'member'), { recursive: true });
    await expect(check()).rejects.toThrow(/contains no member, but ".*data\\r" does/);
  });
});

describe('restart', () => {
  const firstOfThree = () => bootstrap(config('--name=n1', list));

  it('takes a missing member list from the flags only if they describe the same cluster', () => {
    const { identity, membership } = fakeBootResult(firstOfThree());
    const known = (...flags: string[]) =>
      restartingMember(config(...flags), { identity, membership: undefined }).membership;
    expect(known('--name=n1', list)).toEqual(membership);
    expect(known('--name=n1', list, '--initial-cluster-token=other')).toBeUndefined();
    expect(known()).toBeUndefined();
    expect(restartingMember(config(), { identity, membership }).membership).toEqual(membership);
  });

  it.each<[string, readonly string[], readonly string[]]>([
    ['the same flags', ['--name=n1', list], []],
    ['none', [], []],
    ['the same token alone', ['--initial-cluster-token=etcd-cluster'], []],
    ['another token alone', ['--initial-cluster-token=other'], ['--initial-cluster-token: ignored']],
    [
      'an even list',
      [`${list},n4=http://h4:1`],
      ['the data directory has n1=http://127.0.0.1:2380,n2=http://h2:1,n3='],
    ],
    [
      'another address, named everywhere',
      ['--listen-peer-urls=http://127.0.0.1:7', list.replace('2380', '7')],
      [
        /^--initial-cluster: ignored.*; the member list has this member at .*:2380 but it now advertises http:\/\/127.0.0.1:7$/
          .source,
      ],
    ],
    [
      'another address alone',
      ['--listen-peer-urls=http://127.0.0.1:7'],
      ['^--initial-advertise-peer-urls: the member list has this member at http://127.0.0.1:2380'],
    ],
    ['no address to advertise', ['--insecure-peer-transport', '--listen-peer-urls=http://0.0.0.0:2380'], []],
    [
      '--peer-dial for an unknown member',
      ['--peer-dial=n9=http://h:1'],
      ['--peer-dial: ignored for n9, which is not a member'],
    ],
  ])('%s', (_what, flags, patterns) => {
    const lines = flagConflictWarnings(config(...flags), fakeBootResult(firstOfThree()));
    expect(lines).toEqual(patterns.map((text) => expect.stringMatching(text)));
  });

  it('an outdated --initial-cluster causes no warning after a membership change', () => {
    const booted = fakeBootResult(firstOfThree());
    const flags = { ...config('--initial-cluster=default=http://127.0.0.1:2380'), advertisePeerUrls: [] };
    expect(flagConflictWarnings(flags, booted)).toHaveLength(1);
    expect(
      flagConflictWarnings(flags, { ...booted, membership: { ...booted.membership, change: { number: 2 } } }),
    ).toEqual([]);
  });

  it('--peer-dial accepts both initial and published names', () => {
    const { identity, membership } = fakeBootResult(firstOfThree());
    const n2 = membership.members.find(({ name }) => name === 'n2')?.id ?? 0n;
    const dialUrls = (dial: string) =>
      peerAddresses(config(`--peer-dial=${dial}`), identity.memberId, membership.members, new Map([[n2, 'renamed']]))
        .filter((peer) => peer.fixed)
        .map((peer) => peer.url);
    expect(dialUrls('n2=http://h:2,n3=http://h:3').sort()).toEqual(['http://h:2', 'http://h:3']);
    expect(dialUrls('renamed=http://h:2')).toEqual(['http://h:2']);
    expect(dialUrls('n9=http://h:9')).toEqual([]);
  });

  it('rejects an unlisted member, and a single member that needs a snapshot', () => {
    const one = fakeBootResult(bootstrap(config()));
    expect(() => checkCanParticipate('d', one)).not.toThrow();
    expect(() => checkCanParticipate('d', { ...one, needsSnapshot: true })).toThrow('restore a backup');
    expect(() => checkCanParticipate('d', { ...fakeBootResult(firstOfThree()), needsSnapshot: true })).not.toThrow();
    const withLearner = fakeBootResult(firstOfThree());
    const voters = withLearner.membership.configuration.voters.filter((id) => id !== withLearner.identity.memberId);
    const configuration = { voters: voters.slice(0, 1), learners: [withLearner.identity.memberId] };
    const learner = { ...withLearner, membership: { ...withLearner.membership, configuration }, needsSnapshot: true };
    expect(() => checkCanParticipate('d', learner)).not.toThrow();
    const unlisted = { ...one, identity: { ...one.identity, memberId: 7n } };
    expect(() => checkCanParticipate('d', unlisted)).toThrow('has no data: remove it and start again');
    expect(() => checkCanParticipate('d', { ...unlisted, base: { index: 9, term: 1 } })).toThrow(
      /list; restore a backup$/,
    );
  });
});
