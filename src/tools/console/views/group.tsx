/** One group of partitions: a map of them in the colors of their owners, and what each instance (process) owns. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { formatParticipant } from '../../../client/listing/format.ts';
import { groupPrefix } from '../../../client/listing/partition-keys.ts';
import { formatPartitions, type PartitionInstance } from '../../../client/listing/partitions.ts';
import { formatCount, formatQuantity } from '../format.ts';
import { prefixRange } from '../keys.ts';
import { useReading } from '../reading.ts';
import { changeRoute, href, type Route } from '../route.ts';
import { mayRead, shownName } from '../scope.ts';
import { type Group, type Survey, takeSurvey } from '../survey.ts';
import { groupState, instanceColor, ownedCount, Swatch } from './partitions.tsx';
import { Badge, Filter, paginate, type Row, Section, Table, type ViewProps } from './parts.tsx';

const rangesMax = 12;
/** A larger group's cells are too small for their numbers. */
const numberedMax = 256;

export function GroupView({ route, survey: all }: ViewProps): JSX.Element {
  const { namespace, name } = route;
  const find = (survey?: Survey): Group | undefined =>
    survey?.groups.find((each) => each.namespace === namespace && each.name === name);
  // The group is usually taken from the survey of all keys, because it can have thousands of keys. It gets a survey of
  // its own if that one was cut short, or if the user may not read the group. In the second case, the page then shows
  // the refusal, and not a group without instances.
  const isInSurvey = (all.data?.isComplete ?? true) && mayRead(prefixRange(namespace + groupPrefix(name)));
  // The first argument makes it read again at once when `isInSurvey` changes.
  const own = useReading<Survey | undefined>(
    async (isLocal, previous) =>
      isInSurvey ? undefined : await takeSurvey(namespace + groupPrefix(name), isLocal, previous),
    { key: String(isInSurvey) },
  );
  const survey = isInSurvey ? all : own;
  const group = find(survey.data);
  const note = group && (
    <>
      <Badge state={groupState(group)} />
      {` ${formatCount(ownedCount(group))} of ${formatQuantity(group.count, 'partition')} owned by ${formatQuantity(group.instances.length, 'instance')}`}
    </>
  );
  const filter = <Filter route={route} label="Partition number or instance" />;
  return (
    <Section isMain title={shownName(namespace + name)} reading={survey} note={note} controls={filter}>
      {group === undefined ? (
        <p class="empty">This group has no instance, so none of its partitions is owned.</p>
      ) : (
        <GroupContent group={group} route={route} />
      )}
    </Section>
  );
}

/** The filter is either the number of a partition, which selects its owner, or a part of an instance's name. */
function GroupContent({ group, route }: { readonly group: Group; readonly route: Route }): JSX.Element {
  const filter = route.filter.trim().toLowerCase();
  const partition = /^\d+$/.test(filter) && Number(filter) < group.count ? Number(filter) : undefined;
  const isSelected = (instance: PartitionInstance): boolean =>
    partition === undefined
      ? formatParticipant(instance).toLowerCase().includes(filter)
      : instance.partitions.includes(partition);
  const selected = [...group.instances.entries()].filter(([, instance]) => isSelected(instance));
  const { items, pager } = paginate(selected, route.page);
  const toRow = (
    key: string,
    who: JSX.Element | string,
    status: string,
    partitions: readonly number[],
    error?: string,
  ): Row => ({
    key,
    cells: [
      who,
      <Badge state={status} />,
      formatCount(partitions.length),
      partitions.length > 0 && formatPartitions(partitions, rangesMax).replaceAll(',', ', '),
      error !== undefined && <pre>{error}</pre>,
    ],
  });
  const rows = [
    ...(['unowned', 'failing'] as const).flatMap((status) => {
      const who = (
        <span class="note">
          <i class={`swatch ${status}`} />
          {status === 'unowned' ? 'none' : 'any'}
        </span>
      );
      return group[status].length === 0 ? [] : [toRow(status, who, status, group[status])];
    }),
    ...items.map(([index, instance]) => {
      const who = (
        <strong>
          <Swatch index={index} />
          {formatParticipant(instance)}
        </strong>
      );
      return toRow(String(instance.lease), who, instance.status, instance.partitions, instance.error);
    }),
  ];
  const owner = selected[0]?.[1];
  const partitionLock = `${group.namespace}${groupPrefix(group.name)}${group.count}/${partition}`;
  return (
    <>
      <div class="card">
        <PartitionMap group={group} isSelected={isSelected} filter={filter} partition={partition} />
        <p id="partition" class="note" role="status">
          {partition === undefined
            ? 'Select a partition, or type its number, to see its owner and its history.'
            : `Partition ${partition} ${owner === undefined ? 'has no owner' : `is owned by ${formatParticipant(owner)}`}. `}
          {partition !== undefined && <a href={href('lock', { name: partitionLock })}>Open its lock</a>}
        </p>
      </div>
      <Table id="instances" titles={['Instance', 'Status', 'Count', 'Partitions', 'Last error']} rows={rows} />
      {pager}
    </>
  );
}

interface MapProps {
  readonly group: Group;
  readonly filter: string;
  readonly partition: number | undefined;
  isSelected(instance: PartitionInstance): boolean;
}

/** Draws one path for each owner, so that the number of elements does not grow with that of the partitions. */
function PartitionMap({ group, filter, partition, isSelected }: MapProps): JSX.Element {
  const { count, instances, unowned, failing } = group;
  const widthPerHeight = matchMedia('(max-width: 760px)').matches ? 1 : 4;
  // Each partition is a square of side 1. The grid has about the wanted shape, and a power of two as its columns.
  const columns = Math.max(8 * widthPerHeight, 2 ** Math.ceil(Math.log2(Math.sqrt(count * widthPerHeight))));
  const gap = columns <= 64 ? 0.08 : 0;
  const toPath = (partitions: readonly number[]): string =>
    partitions
      .map((each) => `M${each % columns} ${Math.floor(each / columns)}h${1 - gap}v${1 - gap}h${gap - 1}z`)
      .join('');
  const cells = useMemo(
    () =>
      instances.map((instance, index) => (
        <path
          key={instance.lease}
          d={toPath(instance.partitions)}
          fill={instanceColor(index)}
          opacity={isSelected(instance) ? 1 : 0.25}
        >
          <title>{formatParticipant(instance)}</title>
        </path>
      )),
    // `isSelected` is a new function on every render, so `filter` stands in for it.
    [group, filter, columns],
  );
  const select = ({ currentTarget, clientX, clientY }: MouseEvent): void => {
    const { left, top, width } = (currentTarget as Element).getBoundingClientRect();
    const [column, row] = [clientX - left, clientY - top].map((each) => Math.floor((each * columns) / width)) as [
      number,
      number,
    ];
    const chosen = row * columns + column;
    changeRoute({ filter: chosen < count && chosen !== partition ? String(chosen) : '', page: '' });
  };
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: the keyboard selects a partition in the filter.
    <svg
      id="map"
      viewBox={`0 0 ${columns} ${Math.ceil(count / columns)}`}
      role="img"
      aria-label="The partitions, colored by owner"
      onClick={select}
      shape-rendering={gap === 0 ? 'crispEdges' : undefined}
    >
      {cells}
      <path class="unowned" d={toPath(unowned)} />
      <path class="failing" d={toPath(failing)} />
      {partition !== undefined && <path class="selected" d={toPath([partition])} />}
      {count <= numberedMax &&
        Array.from({ length: count }, (_, each) => (
          <text key={each} x={(each % columns) + 0.46} y={Math.floor(each / columns) + 0.58}>
            {each}
          </text>
        ))}
    </svg>
  );
}
