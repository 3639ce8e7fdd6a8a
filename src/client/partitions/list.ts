/** Implements `client.listPartitions`. */

import { partitionKeyPrefix } from '../../proto/coordination-key.ts';
import type { ClientContext } from '../context.ts';
import { listAll } from '../kv/pages.ts';
import { groupPrefix } from '../listing/partition-keys.ts';
import { type PartitionGroup, toPartitionGroups } from '../listing/partitions.ts';
import type { CallSettings } from '../transport/calls.ts';

/** Options of `client.listPartitions`. */
export interface ListPartitionsOptions extends CallSettings {
  /** Only the group with this name. Without it, the user must be permitted to read the prefix `partitions:`. */
  readonly group?: string | undefined;
}

export async function listPartitions(
  context: ClientContext,
  { group, ...settings }: ListPartitionsOptions,
): Promise<readonly PartitionGroup[]> {
  const prefix = group === undefined ? partitionKeyPrefix : groupPrefix(group);
  const { items } = await listAll<Uint8Array>(context, { prefix }, settings);
  return toPartitionGroups(items.map(({ key, bytes, createRevision }) => ({ key, value: bytes, createRevision })));
}
