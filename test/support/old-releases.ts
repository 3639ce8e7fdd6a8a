/**
 * The releases whose data must stay readable, oldest first. Append each new release. The upgrade tests and the table in
 * docs/UPGRADING.md follow this list.
 */
export interface OldRelease {
  /** The version number, or a description. */
  readonly release: string;
  /** The full hash, so that it stays unambiguous. */
  readonly commit: string;
  /** The backend format that it writes, and the newest data format that it reads. */
  readonly backend: number;
  readonly data: number;
  /** Whether it can run in one cluster with the current release. */
  readonly supportsRollingUpgrade: boolean;
}

export const oldReleases: readonly OldRelease[] = [
  {
    release: 'before 0.1.0',
    commit: '3999b8dfb1bdf3beb56e734617b1d9264b9272f2',
    backend: 2,
    data: 1,
    supportsRollingUpgrade: false,
  },
  {
    release: '0.1.0',
    commit: 'de38a68810e5dddf26defcd1470e72ad8e509548',
    backend: 3,
    data: 1,
    supportsRollingUpgrade: true,
  },
  {
    release: '0.2.0',
    commit: '732fa3340d3f9cc5fc16b948e3da2dcf2bbc644d',
    backend: 3,
    data: 5,
    supportsRollingUpgrade: true,
  },
  {
    release: '0.3.0',
    commit: 'e20942307a9fe61d3af32086ff9f86a1e63d036f',
    backend: 3,
    data: 6,
    supportsRollingUpgrade: true,
  },
  {
    release: '0.4.0',
    commit: '298f9ecc76b340f306532b07506359cd6a3d34ba',
    backend: 3,
    data: 6,
    supportsRollingUpgrade: true,
  },
];

/** Commits that introduced a data format between releases. `npm run upgrades` tests their data too. */
export const formatCommits: readonly OldRelease[] = [
  {
    release: 'before 0.2.0',
    commit: '2e6029a148ab2544556d4eba90ca0fca90bc8676',
    backend: 3,
    data: 4,
    supportsRollingUpgrade: true,
  },
  {
    release: 'before 0.2.0',
    commit: '5853c0dccf43e055498232ae0ac4de39b722649f',
    backend: 3,
    data: 5,
    supportsRollingUpgrade: true,
  },
  {
    release: 'before 0.3.0',
    commit: 'dedff5ff96f496464b9ca51dca8d5dba386dc1d2',
    backend: 3,
    data: 6,
    supportsRollingUpgrade: true,
  },
  {
    release: 'before 0.5.0',
    commit: 'b9d4a7b3b8e3578d7ffb0fc8f0da7d3609151aff',
    backend: 3,
    data: 7,
    supportsRollingUpgrade: true,
  },
];
