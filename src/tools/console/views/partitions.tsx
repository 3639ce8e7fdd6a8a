/** The list of groups of partitions, each with the shares of its instances. */
import type { JSX } from 'preact';
import { formatParticipant } from '../../../client/listing/format.ts';
import { groupPrefix } from '../../../client/listing/partition-keys.ts';
import { formatCount, formatQuantity } from '../format.ts';
import { isTroubledGroup } from '../notices.ts';
import { href } from '../route.ts';
import type { Group } from '../survey.ts';
import { type Kind, Listing, markedPrefixes } from './listing.tsx';
import { Badge, NameLink, Table, type ViewProps } from './parts.tsx';

const instancesShownMax = 6;

export const groupKind: Kind<Group> = {
  title: 'Partitions',
  filterLabel: 'Filter by group or instance',
  select: ({ groups }) => groups,
  nameOf: ({ fullName }) => fullName,
  keywords: ({ instances }) => instances.map(formatParticipant),
  urgency: (group) => Number(isTroubledGroup(group)),
  attentionText: 'with problems',
  prefixes: (start) => markedPrefixes(start, (name) => groupPrefix(name).slice(0, -1)),
  Table: GroupTable,
  Empty: () => 'No group of partitions has an instance. They come from client.partitions.',
};

export function PartitionsView(props: ViewProps): JSX.Element {
  return <Listing kind={groupKind} {...props} />;
}

/** The color of the instance with this index. Red is left for problems. */
export function instanceColor(index: number): string {
  return `oklch(${index % 2 === 0 ? 0.72 : 0.82} 0.12 ${75 + ((175 + index * 165) % 267)})`;
}

export function Swatch({ index }: { readonly index: number }): JSX.Element {
  return <i class="swatch" style={{ background: instanceColor(index) }} />;
}

export function groupState(group: Group): string {
  if (group.stillUnowned.length > 0) return 'unowned';
  return group.failing.length > 0 ? 'failing' : isTroubledGroup(group) ? 'avoided' : 'ok';
}

function GroupTable({ items }: { readonly items: readonly Group[] }): JSX.Element {
  const rows = items.map((group) => ({
    key: group.fullName,
    cells: [
      <NameLink name={group.fullName} href={href('group', group)} />,
      <Badge state={groupState(group)} />,
      `${formatCount(ownedCount(group))} of ${formatCount(group.count)}`,
      <Shares group={group} />,
    ],
  }));
  return <Table id="groups" titles={['Group', 'Status', 'Owned', 'Instances']} rows={rows} />;
}

export function ownedCount({ instances }: Group): number {
  return instances.reduce((sum, { partitions }) => sum + partitions.length, 0);
}

function Shares({ group: { instances, count } }: { readonly group: Group }): JSX.Element {
  const more = instances.length - instancesShownMax;
  return (
    <>
      <div class="shares" aria-hidden="true">
        {instances.map(({ lease, partitions }, index) => (
          <i key={lease} style={{ width: `${(100 * partitions.length) / count}%`, background: instanceColor(index) }} />
        ))}
      </div>
      <ul class="owners">
        {instances.slice(0, instancesShownMax).map((instance, index) => (
          <li key={instance.lease}>
            <Swatch index={index} />
            {`${formatParticipant(instance)}: `}
            <strong>{formatCount(instance.partitions.length)}</strong>
          </li>
        ))}
        {more > 0 && <li class="note">{`and ${formatQuantity(more, 'more instance')}`}</li>}
      </ul>
    </>
  );
}
