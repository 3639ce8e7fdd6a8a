/**
 * What later releases must open: one commit a format, oldest first. Who makes a release adds its line at the end; the tests of
 * upgrades, `npm run upgrades` and the table in docs/UPGRADING.md follow this list.
 */
export interface OldRelease {
  /** Its number, or what stands for one. */
  readonly release: string;
  /** All 40 digits: no later commit can be meant. */
  readonly commit: string;
  /** The format of the images that it writes, and the newest data format that it reads. */
  readonly image: number;
  readonly data: number;
  /** Members of it and of this program serve one cluster side by side, so that one changes over one by one, both ways. */
  readonly besideOurs: boolean;
}

export const oldReleases: readonly OldRelease[] = [
  {
    release: 'before 0.1.0',
    commit: '3999b8dfb1bdf3beb56e734617b1d9264b9272f2',
    image: 2,
    data: 1,
    besideOurs: false,
  },
  { release: '0.1.0', commit: 'de38a68810e5dddf26defcd1470e72ad8e509548', image: 3, data: 1, besideOurs: true },
  { release: '0.2.0', commit: '732fa3340d3f9cc5fc16b948e3da2dcf2bbc644d', image: 3, data: 5, besideOurs: true },
];

/** Data formats that began between two releases, and a commit that writes each. `npm run upgrades` opens their data. */
export const formatCommits: readonly OldRelease[] = [
  { release: 'before 0.2.0', commit: '2e6029a148ab2544556d4eba90ca0fca90bc8676', image: 3, data: 4, besideOurs: true },
  { release: 'before 0.2.0', commit: '5853c0dccf43e055498232ae0ac4de39b722649f', image: 3, data: 5, besideOurs: true },
  { release: 'before 0.3.0', commit: 'dedff5ff96f496464b9ca51dca8d5dba386dc1d2', image: 3, data: 6, besideOurs: true },
];
