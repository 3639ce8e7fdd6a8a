/**
 * Reads ahead what the next commands will look up. In a large state each search waits for memory, one after the other; read together, the
 * waits overlap. Changes nothing.
 */

import type { Command, LeaseId, OriginatedCommand, TxnOp } from './command.ts';
import type { KeyIndex } from './key-index.ts';
import type { Lessor } from './lessor.ts';

/** Commands and operations of one look ahead, and operations of one txn. */
const lookedMax = 64;
/** So few keys or leases stay in the processor's cache. */
const cachedMax = 16_384;
/** Beside the hash of a longer key the wait counts little. */
const keyBytesMax = 128;

/** Looks at some commands from index `from` on. Returns the index behind them. */
export function prefetch(
  index: KeyIndex,
  lessor: Lessor,
  commands: readonly OriginatedCommand[],
  from: number,
): number {
  const hasManyKeys = index.liveCount > cachedMax;
  if (!hasManyKeys && lessor.count <= cachedMax) return commands.length;
  const keys: Uint8Array[] = [];
  const ids: LeaseId[] = [];
  let at = from;
  for (let looked = 0; looked < lookedMax && at < commands.length; at++, looked++) {
    const { command } = commands[at] as OriginatedCommand;
    if (command.type === 'grant' || command.type === 'revoke') ids.push(command.id);
    else if (command.type !== 'txn') noteKey(command, keys);
    else
      for (let i = 0; i < Math.min(command.success.length, lookedMax); i++, looked++)
        noteKey(command.success[i] as TxnOp, keys);
  }
  if (hasManyKeys && keys.length > 1) index.prefetch(keys);
  if (ids.length > 1) lessor.prefetch(ids);
  return at;
}

function noteKey(op: Command | TxnOp, keys: Uint8Array[]): void {
  if (op.type === 'put' && op.key.length <= keyBytesMax) keys.push(op.key);
}
