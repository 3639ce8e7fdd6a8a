/** Formats the output of a successful `leasehold restore`: what was restored, the new IDs and revision, and the next steps. */
import type { DataPaths } from '../../storage/datadir/paths.ts';
import type { MemberDescriptor, Membership } from '../../storage/format/membership.ts';
import type { RestoredRevision, RestoredState } from './backend.ts';
import type { RestoreOptions } from './options.ts';
import type { Source } from './source.ts';

export interface RestoreResult extends RestoredRevision {
  readonly options: RestoreOptions;
  readonly source: Source;
  readonly sourcePath: string;
  readonly paths: DataPaths;
  readonly state: RestoredState;
  readonly clusterId: bigint;
  readonly self: MemberDescriptor;
  readonly membership: Membership;
}

/** The part of the quota that a restored state may take before a larger one is advised. */
const quotaShareMax = 0.8;
const gibibyte = 2 ** 30;
const bumpNote = 'the revision moves to the Unix time in microseconds when the cluster starts; check the clocks first';

export function formatSummary(restored: RestoreResult): string {
  const { options, source, sourcePath, paths, revision, state, clusterId, self, membership } = restored;
  const others = membership.members
    .filter(({ id }) => id !== self.id)
    .map(({ name }) => name)
    .sort();
  const lines = [
    `${pluralize(state.keys, 'key')} and ${pluralize(state.leases, 'lease')} restored from ${sourcePath}`,
    `  source      ${source.description}`,
    `  data        ${paths.root}`,
    `  member      ${self.name}, id ${self.id.toString(16)}`,
    `  cluster     id ${clusterId.toString(16)}, the same for all members that are restored from this source`,
    `  revision    ${revision}, where the source had ${source.contents.revision}`,
    ...(restored.bumpPending ? [`  note        ${bumpNote}`] : []),
    ...source.notes.map((note) => `  note        ${note}`),
    ...options.config.initialWarnings.map((note) => `  note        ${note}`),
  ];
  if (state.quotaBytes > options.config.quotaBytes * quotaShareMax) {
    const quota = Math.ceil((state.quotaBytes * 1.5) / gibibyte) * gibibyte;
    lines.push(`  space       start it with --quota-backend-bytes=${quota}`);
  }
  const nextStep =
    others.length === 0 ? 'Start it' : `Restore ${others.join(' and ')} from the same source, then start all`;
  lines.push(`${nextStep}. Never start a member of the old cluster again: clients that reach it would find old data.`);
  return `${lines.join('\n')}\n`;
}

function pluralize(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
