/** A client's command on its way through the log, and its result. */
import { unreachable } from '../base/assert.ts';
import type { Command } from '../state/command.ts';
import { isPlainPut, type Outcome, type Result } from '../state/outcome.ts';
import { refusalError, rpcError } from '../wire/errors.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext } from '../wire/transport.ts';
import { Before, promised, type Soon, type Waiter } from '../wire/waiter.ts';
import type { Member } from './member.ts';

/** Answers within a txn's that one step looks at. */
const looksMax = 512;

export interface Written<Type extends Result['type']> {
  readonly result: Extract<Result, { type: Type }>;
  readonly revision: number;
}

/** Proposes a command and returns its result of `type`. */
export function write<Type extends Result['type']>(
  member: Member,
  command: Command,
  type: Type,
  ctx: CallContext,
  requestBytes: number,
): Promise<Written<Type>> {
  return promised((waiter) => writeFor(waiter, member, command, type, ctx, requestBytes, (written) => written));
}

/**
 * The same without a promise: the waiter gets what `next` makes of the result. Throws if `requestBytes` is above the limit of the log
 * (etcd: MaxRequestBytes), which is below the limit for receiving.
 */
export function writeFor<Type extends Result['type'], Made>(
  waiter: Waiter<Made>,
  member: Member,
  command: Command,
  type: Type,
  ctx: CallContext,
  requestBytes: number,
  next: (written: Written<Type>, ctx: CallContext) => Soon<Made>,
): void {
  if (requestBytes > member.options.maxRequestBytes) throw rpcError('requestTooLarge');
  const applied = (outcome: Outcome): Soon<Made> => {
    const written = resultOf(outcome, type);
    // The command is done, so it is answered however much the caller has left unread. Large answers take turns.
    return tells(written.result) ? readTurns.inTurn(ctx.peer, () => next(written, ctx)) : next(written, ctx);
  };
  member.proposeFor(new Before(waiter, applied), command, ctx);
}

/** Throws the refusal of a command that has no result. */
function resultOf<Type extends Result['type']>(outcome: Outcome, type: Type): Written<Type> {
  if (!outcome.ok) throw refusalError(outcome.refusal);
  const { result, revision } = outcome;
  if (!isOf(result, type)) throw new Error(`a command came to a ${result.type} instead of a ${type}`);
  return { result, revision };
}

function isOf<Type extends Result['type']>(result: Result, type: Type): result is Extract<Result, { type: Type }> {
  return result.type === type;
}

/** Whether the answer may contain keys and values of the store, or is long. */
function tells(result: Result): boolean {
  if (result.type === 'grant' || isPlainPut(result)) return false;
  let left = looksMax;
  const tellsEach = (each: Result): boolean => {
    switch (each.type) {
      case 'put':
        return !isPlainPut(each);
      case 'deleteRange':
        return each.deleted > 0;
      case 'range':
        return each.count > 0;
      case 'txn':
        return each.responses.some((inner) => --left < 0 || tellsEach(inner));
      case 'grant':
      case 'done':
        return false;
      default:
        return unreachable(each);
    }
  };
  return tellsEach(result);
}
