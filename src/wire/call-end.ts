/** Tells who asks when a call is over. */
import type { CallContext } from './transport.ts';

export function isOver(ctx: CallContext): boolean {
  return ctx.over ?? ctx.signal.aborted;
}

/** Calls `listener` once the call is over, with the reason of its signal. Costs no signal where the transport can do without. */
export function onceOver(ctx: CallContext, listener: (why: unknown) => void): void {
  if (ctx.whenOver !== undefined) ctx.whenOver(listener);
  else ctx.signal.addEventListener('abort', () => listener(ctx.signal.reason));
}
