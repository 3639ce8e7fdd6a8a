/**
 * Writes the audit lines of a member: administrative acts, and refusals at a bounded rate. Only the member that serves
 * a request logs it, so a replayed entry logs nothing.
 */
import type { LogFields, Logger } from '../../log/logger.ts';
import type { CallContext } from '../call-context.ts';

/** Within one window, each user, host and method is logged once, and at most `refusalsMax` of them. */
const refusalWindowMs = 60_000;
const refusalsMax = 20;
const textLengthMax = 256;

export class AuditLog {
  readonly #log: Pick<Logger, 'info'> | undefined;
  readonly #nowMs: () => number;
  readonly #refused = new Set<string>();
  #windowEndMs = Number.NEGATIVE_INFINITY;
  #omitted = 0;

  constructor(log: Pick<Logger, 'info'> | undefined, nowMs: () => number) {
    this.#log = log;
    this.#nowMs = nowMs;
  }

  act(action: string, object: LogFields, { caller, certificateName, peer }: CallContext): void {
    const fields = Object.entries({ user: caller?.user ?? certificateName ?? '', address: peer, ...object });
    const shortened = fields.map(([name, value]) => [
      name,
      typeof value === 'string' && value.length > textLengthMax ? `${value.slice(0, textLengthMax)}…` : value,
    ]);
    this.#log?.info(action, Object.fromEntries(shortened));
  }

  refusal(method: string, reason: string, ctx: CallContext): void {
    if (this.#nowMs() >= this.#windowEndMs) {
      this.#windowEndMs = this.#nowMs() + refusalWindowMs;
      this.#refused.clear();
    }
    const key = `${method} ${ctx.peer.replace(/:\d+$/, '')} ${ctx.caller?.user ?? ctx.certificateName}`;
    if (this.#refused.has(key) || this.#refused.size >= refusalsMax) {
      this.#omitted++;
      return;
    }
    this.#refused.add(key);
    this.act('refused a request', { method, reason, omittedBefore: this.#omitted }, ctx);
    this.#omitted = 0;
  }
}
