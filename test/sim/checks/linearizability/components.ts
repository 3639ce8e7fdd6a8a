/** Partitions a history into independent components, which can be checked separately. */
import type { LeaseId, Txn } from '../../../../src/core/store/commands/command.ts';
import { text } from '../../../core/state/support/commands.ts';
import type { ClientCall } from '../../history.ts';
import { inRange, type LinearOp } from './model.ts';

/** Groups operations that share a key or lease, directly or transitively. */
export function partitionOps(ops: readonly LinearOp[]): LinearOp[][] {
  const keys = new Set<string>();
  for (const { action } of ops) if (action.type === 'call') for (const key of singleKeys(action.call)) keys.add(key);
  const parents = new Map<string, string>();
  const findRoot = (token: string): string => {
    const parent = parents.get(token) ?? token;
    if (parent === token) return token;
    const root = findRoot(parent);
    parents.set(token, root);
    return root;
  };
  const tokens = ops.map((op) => footprint(op, keys));
  for (const [first, ...others] of tokens) {
    for (const other of others) parents.set(findRoot(other), findRoot(first as string));
  }
  const groups = new Map<string, LinearOp[]>();
  ops.forEach((op, i) => {
    const root = findRoot(tokens[i]?.[0] ?? 'nothing');
    const group = groups.get(root);
    if (group === undefined) groups.set(root, [op]);
    else group.push(op);
  });
  return [...groups.values()];
}

function footprint({ action }: LinearOp, keys: ReadonlySet<string>): string[] {
  if (action.type === 'expire') return [`lease ${action.id}`];
  const { call } = action;
  if (call.type === 'keepAlive' || call.type === 'timeToLive') return [`lease ${call.id}`];
  if (call.type === 'command' && (call.command.type === 'grant' || call.command.type === 'revoke')) {
    return [`lease ${call.command.id}`];
  }
  const tokens: string[] = [];
  for (const access of callAccesses(call)) {
    for (const key of keys) if (inRange(key, access)) tokens.push(`key ${key}`);
    if (access.lease !== undefined && access.lease !== 0n) tokens.push(`lease ${access.lease}`);
  }
  return tokens;
}

interface Access {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly lease?: LeaseId;
}

const noEnd = new Uint8Array(0);

function callAccesses(call: ClientCall): Access[] {
  if (call.type === 'range') return [call.range];
  if (call.type !== 'command') return [];
  const { command } = call;
  if (command.type === 'put') return [{ key: command.key, rangeEnd: noEnd, lease: command.lease }];
  if (command.type === 'deleteRange') return [command];
  return command.type === 'txn' ? txnAccesses(command) : [];
}

function txnAccesses(command: Txn): Access[] {
  const ops = [...command.success, ...command.failure].flatMap((op): Access[] => {
    if (op.type === 'txn') return txnAccesses(op);
    return op.type === 'put' ? [{ key: op.key, rangeEnd: noEnd, lease: op.lease }] : [op];
  });
  return [...command.compares, ...ops].map(({ key, rangeEnd, ...rest }) => ({
    key,
    rangeEnd,
    ...('lease' in rest ? { lease: rest.lease as LeaseId } : {}),
  }));
}

function singleKeys(call: ClientCall): string[] {
  return callAccesses(call).map(({ key }) => text(key));
}
