/** The releases of etcd's own client and tools to run: one of each series still in use. */

export interface Release {
  readonly series: '3.4' | '3.5' | '3.6' | '3.7';
  readonly version: string;
  /** Commit of the whole repository, for releases before etcd's parts were Go modules. */
  readonly oldModule?: string;
}

export const releases: readonly Release[] = [
  {
    series: '3.4',
    version: '3.4.13',
    oldModule: 'go.etcd.io/etcd@v0.5.0-alpha.5.0.20200910180754-dd1b699fc489',
  },
  { series: '3.5', version: '3.5.37' },
  { series: '3.6', version: '3.6.18' },
  { series: '3.7', version: '3.7.5' },
];

export const newestRelease = releases.at(-1) as Release;

export function minorVersion({ series }: Release): number {
  return Number(series.slice(2));
}
