/** The output of a successful `leasehold restore`. */

import { shortScale } from '../../core/node/leader/clock-revision.ts';
import type { MemberDescriptor, Membership } from '../../core/raft/confchange/membership.ts';
import type { DataPaths } from '../../storage/datadir/paths.ts';
import type { RestoredRevision, RestoredState } from './backend.ts';
import type { Migration } from './migration.ts';
import type { RestoreOptions } from './options.ts';
import type { Source } from './source.ts';

export interface RestoreResult extends RestoredRevision {
  readonly options: RestoreOptions;
  readonly source: Source;
  readonly sourcePath: string;
  readonly migration: Migration | undefined;
  readonly paths: DataPaths;
  readonly state: RestoredState;
  readonly clusterId: bigint;
  readonly self: MemberDescriptor;
  readonly membership: Membership;
}

/** The part of the quota that a restored state may take before a larger one is advised. */
const quotaShareMax = 0.8;
/** The advised quota, as a multiple of the state's size. */
const advisedQuotaFactor = 1.5;
const gibibyte = 2 ** 30;
const bumpNote = 'the revision moves ahead according to the clock when the cluster starts; check the clocks first';
const waitNote =
  'the cluster grants no lock until those of the old one have expired; `leasectl recovery status` shows for how long';
/** A source with a short revision does not show whether the cluster moved to 16 digits after it was saved. */
const longTokensNote =
  'if clients have seen fencing tokens of 16 digits, the new ones will be lower. ' +
  'In that case, run `date +%s000000` once, delete this data, and restore every member with that number as --bump-revision';

/** Says what was restored, the new IDs and revision, and the next steps. */
export function formatSummary(restored: RestoreResult): string {
  const { options, source, sourcePath, paths, revision, state, clusterId, self, membership, migration } = restored;
  const others = membership.members
    .filter(({ id }) => id !== self.id)
    .map(({ name }) => name)
    .sort();
  const lines = [
    `${describeContents(restored)} restored from ${sourcePath}`,
    `  source      ${source.description}`,
    `  data        ${paths.root}`,
    `  member      ${self.name}, id ${self.id.toString(16)}`,
    `  cluster     id ${clusterId.toString(16)}, the same for all members that are restored from this source`,
    `  revision    ${revision}, where the source had ${source.contents.revision}`,
    ...(migration === undefined ? [] : [`  state       ${state.digest} at etcd's index ${migration.appliedIndex}`]),
    ...(restored.recovery === undefined ? [] : [`  note        ${bumpNote}`]),
    ...(restored.recovery === 'toClock' && revision < shortScale.revisionMax
      ? [`  note        ${longTokensNote}`]
      : []),
    ...(restored.recovery === undefined ? [] : [`  note        ${waitNote}`]),
    ...[...source.notes, ...(migration?.notes ?? [])].map((note) => `  note        ${note}`),
    ...options.config.initialWarnings.map((note) => `  note        ${note}`),
  ];
  if (state.sizeBytes > options.config.quotaBytes * quotaShareMax) {
    const quota = Math.ceil((state.sizeBytes * advisedQuotaFactor) / gibibyte) * gibibyte;
    lines.push(`  space       start it with --quota-backend-bytes=${quota}`);
  }
  const check = migration === undefined ? 'from the same source' : 'too';
  const nextStep = others.length === 0 ? 'Start it' : `Restore ${others.join(' and ')} ${check}, then start all`;
  lines.push(`${nextStep}. Never start a member of the old cluster again: clients that reach it would find old data.`);
  return `${lines.join('\n')}\n`;
}

export function describeContents({ state, migration }: RestoreResult): string {
  return `${pluralize(migration?.keyCount ?? state.keys, 'key')} and ${pluralize(state.leases, 'lease')}`;
}

function pluralize(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
