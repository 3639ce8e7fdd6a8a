/** Who a member is: the flags say so at a first start, the data directory ever after; and what is said where they disagree. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Booted } from '../../src/disk/boot.ts';
import { type MemberConfig, readConfig } from '../../src/ops/config.ts';
import { memberIdOf } from '../../src/raft/membership.ts';
import {
  type Beginning,
  beginningOf,
  checkBeginning,
  checkStanding,
  disagreements,
  knownOf,
  peersOf,
  toldMembers,
} from '../../src/server/membership.ts';
import { tempDir } from '../support/temp.ts';

let home = '';
beforeEach(() => {
  home = tempDir('membership-');
});

function config(...argv: string[]): MemberConfig {
  const read = readConfig([`--data-dir=${join(home, 'data')}`, ...argv], {});
  if (read.type !== 'run') throw new Error(JSON.stringify(read));
  return read.config;
}
const begin = (read: MemberConfig): Beginning => beginningOf(toldMembers(read));
const list = '--initial-cluster=n1=http://127.0.0.1:2380,n2=http://h2:1,n3=http://h3:1';

/** A member as it boots on what `beginning` made; `names`: what members published since. */
function bootedOf(beginning: Beginning, names: Readonly<Record<string, string>> = {}): Booted {
  const { clusterId, memberId, membership } = beginning;
  const published = membership.members.map(({ id, name }) => ({ id, name: names[name] ?? name, clientUrls: [] }));
  const booted = {
    identity: { clusterId, memberId, dataFormat: 1, generation: 1, boot: 2, bootToken: 1n },
    membership,
    machine: { published: { list: () => published } },
    entries: [{}],
    base: { index: 0, term: 0 },
    needsSnapshot: false,
  };
  return booted as unknown as Booted;
}

describe('a first start', () => {
  it('takes its id from the list, however this member spells its own address', () => {
    const { memberId, membership } = begin(config('--name=n1', '--listen-peer-urls=http://localhost:2380', list));
    // As release 0.1.0 made it from the same list.
    expect(memberId).toBe(memberIdOf('etcd-cluster', 'n1', ['http://127.0.0.1:2380']));
    expect(membership.configuration.voters).toContain(memberId);
  });

  it('refuses strict mistakes, and to begin beside the data that it looks for', { tags: ['posix'] }, () => {
    expect(() => checkBeginning(config('--name=n9', list))).toThrow('does not name this member: --name is n9');
    mkdirSync(join(home, 'data\r', 'member'), { recursive: true });
    expect(() => checkBeginning(config())).toThrow(/holds no member, but ".*data\\r" does/);
  });
});

describe('a later start', () => {
  const begun = () => begin(config('--name=n1', list));

  it('asks the flags for the others only if they name the cluster that the data are of', () => {
    const { identity, membership } = bootedOf(begun());
    const known = (...flags: string[]) => knownOf(config(...flags), { identity, membership: undefined }).membership;
    expect(known('--name=n1', list)).toEqual(membership);
    expect(known('--name=n1', list, '--initial-cluster-token=other')).toBeUndefined();
    expect(known()).toBeUndefined();
    expect(knownOf(config(), { identity, membership }).membership).toEqual(membership);
  });

  it.each<[string, readonly string[], readonly string[]]>([
    ['the same flags', ['--name=n1', list], []],
    ['none', [], []],
    ['the same token alone', ['--initial-cluster-token=etcd-cluster'], []],
    ['another token alone', ['--initial-cluster-token=other'], ['--initial-cluster-token: passed over']],
    [
      'an even list',
      [`${list},n4=http://h4:1`],
      ['the data directory says n1=http://127.0.0.1:2380,n2=http://h2:1,n3='],
    ],
    [
      'another address, named everywhere',
      ['--listen-peer-urls=http://127.0.0.1:7', list.replace('2380', '7')],
      [
        /^--initial-cluster: passed over.*; the others have this member at .*:2380 and are told .* http:\/\/127.0.0.1:7$/
          .source,
      ],
    ],
    [
      'another address alone',
      ['--listen-peer-urls=http://127.0.0.1:7'],
      ['^--initial-advertise-peer-urls: the others have this member at http://127.0.0.1:2380'],
    ],
    ['no address to tell', ['--insecure-peer-transport', '--listen-peer-urls=http://0.0.0.0:2380'], []],
    ['a way to nobody', ['--peer-dial=n9=http://h:1'], ['--peer-dial: passed over for n9, who is no member']],
  ])('%s', (_what, flags, says) => {
    const lines = disagreements(config(...flags), bootedOf(begun()));
    expect(lines).toEqual(says.map((text) => expect.stringMatching(text)));
  });

  it('--peer-dial knows members by the name they had and the one they have', () => {
    const { identity, membership } = bootedOf(begun());
    const n2 = membership.members.find(({ name }) => name === 'n2')?.id ?? 0n;
    const places = (dial: string) =>
      peersOf(config(`--peer-dial=${dial}`), { ...identity, membership }, new Map([[n2, 'renamed']]))
        .filter((peer) => peer.fixed)
        .map((peer) => peer.url);
    expect(places('n2=http://h:2,n3=http://h:3').sort()).toEqual(['http://h:2', 'http://h:3']);
    expect(places('renamed=http://h:2')).toEqual(['http://h:2']);
    expect(places('n9=http://h:9')).toEqual([]);
  });

  it('refuses a member that its cluster does not list, and one whose image nobody can send', () => {
    const one = bootedOf(begin(config()));
    expect(() => checkStanding('d', one)).not.toThrow();
    expect(() => checkStanding('d', { ...one, needsSnapshot: true })).toThrow('restore a backup');
    expect(() => checkStanding('d', { ...bootedOf(begun()), needsSnapshot: true })).not.toThrow();
    const stranger = { ...one, identity: { ...one.identity, memberId: 7n } };
    expect(() => checkStanding('d', stranger)).toThrow('holds nothing: remove it and start again');
    expect(() => checkStanding('d', { ...stranger, base: { index: 9, term: 1 } })).toThrow(/list; restore a backup$/);
  });
});
