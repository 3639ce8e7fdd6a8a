/** What `leasehold restore` prints when it is done: what there is again, under which ids and revisions, and what to do next. */
import type { DataPaths } from '../disk/data-paths.ts';
import type { Membership, MembershipMember } from '../store/membership.ts';
import type { RestoreOrder } from './order.ts';
import type { RestoredRevision, RestoredState } from './restored-image.ts';
import type { Source } from './source.ts';

export interface Restored extends RestoredRevision {
  readonly order: RestoreOrder;
  readonly source: Source;
  readonly place: string;
  readonly paths: DataPaths;
  readonly state: RestoredState;
  readonly clusterId: bigint;
  readonly self: MembershipMember;
  readonly membership: Membership;
}

/** The part of the quota that a restored state may take before a larger one is advised. */
const quotaShareMax = 0.8;
const gibibyte = 2 ** 30;
const bumpNote = 'the revision moves to the Unix time in microseconds when the cluster starts; check the clocks first';

export function summaryOf(restored: Restored): string {
  const { order, source, place, paths, revision, state, clusterId, self, membership } = restored;
  const others = membership.members
    .filter(({ id }) => id !== self.id)
    .map(({ name }) => name)
    .sort();
  const lines = [
    `${counted(state.keys, 'key')} and ${counted(state.leases, 'lease')} restored from ${place}`,
    `  source      ${source.what}`,
    `  data        ${paths.root}`,
    `  member      ${self.name}, id ${self.id.toString(16)}`,
    `  cluster     id ${clusterId.toString(16)}, the same for all members that are restored from this source`,
    `  revision    ${revision}, where the source had ${source.contents.revision}`,
    ...(restored.bumpPending ? [`  note        ${bumpNote}`] : []),
    ...source.notes.map((note) => `  note        ${note}`),
    ...order.config.initialNotes.map((note) => `  note        ${note}`),
  ];
  if (state.quotaBytes > order.config.quotaBytes * quotaShareMax) {
    const quota = Math.ceil((state.quotaBytes * 1.5) / gibibyte) * gibibyte;
    lines.push(`  space       start it with --quota-backend-bytes=${quota}`);
  }
  const first =
    others.length === 0 ? 'Start it' : `Restore ${others.join(' and ')} from the same source, then start all`;
  lines.push(`${first}. Never start a member of the old cluster again: clients that reach it would find old data.`);
  return `${lines.join('\n')}\n`;
}

function counted(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`;
}
