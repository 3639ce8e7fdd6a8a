/** Runs one `Primary` over a fake lease table. The test controls the time and when commands are applied. */
import { LessorClock } from '../../../../src/core/lessor/primary/clock.ts';
import { defaultPrimaryLimits, type PrimaryLimits } from '../../../../src/core/lessor/primary/limits.ts';
import { type AddressedResponse, Primary } from '../../../../src/core/lessor/primary/primary.ts';
import type { Command, LeaseId } from '../../../../src/core/store/commands/command.ts';
import { FakeLeaseTable } from './fake-table.ts';

export class PrimaryHarness {
  readonly table = new FakeLeaseTable();
  readonly lagsMs: number[] = [];
  readonly marginsMs: number[] = [];
  readonly primary: Primary<string>;
  readonly clock = new LessorClock();
  nowMs = 1_000;
  term = 0;
  index = 0;
  /** When the last lease was revoked. */
  revokedAtMs = 0;
  ticket = 0;
  /** Proposed and not yet applied. */
  log: Command[] = [];
  /** Everything decided so far. */
  decided: Command[] = [];
  limits: PrimaryLimits;

  constructor(limits: Partial<PrimaryLimits> = {}, graceMs = 1_000) {
    this.limits = { ...defaultPrimaryLimits, ...limits };
    const observeLag = (lagMs: number): void => void this.lagsMs.push(lagMs);
    const observeMargin = (remainingMs: number): void => void this.marginsMs.push(remainingMs);
    this.primary = new Primary({ graceMs, observeLag, observeMargin }, this.table);
  }

  /** Promotes the primary in a new term. */
  lead(finishPromotion = true): this {
    this.primary.promote(++this.term, { index: this.index, term: this.term - 1 }, this.nowMs, this.nowMs);
    while (finishPromotion && !this.primary.continuePromotion(this.nowMs));
    this.primary.appliedTo(++this.index, this.nowMs);
    return this;
  }

  grant(id: LeaseId, ttlMs: number): this {
    return this.apply({ type: 'grant', id, ttlMs });
  }

  /** Applies one entry with these commands. */
  apply(...commands: Command[]): this {
    const { primary } = this;
    for (const command of commands) {
      this.table.apply(command, this.term, {
        onGranted: (slot) => primary.onGranted(slot, this.nowMs),
        onRevoked: (slot) => {
          this.revokedAtMs = this.nowMs;
          primary.onRevoked(slot);
        },
        onCheckpointed: (slot) => primary.onCheckpointed(slot, this.nowMs),
        onCleared: (slot) => primary.onCleared(slot),
      });
      if (command.type === 'revoke') primary.onRevokeApplied(command.id);
      if (command.type === 'expire' || command.type === 'checkpoint' || command.type === 'clear') {
        primary.onCommandApplied(command);
      }
    }
    primary.appliedTo(++this.index, this.nowMs);
    return this;
  }

  /** Appends the primary's commands to `log`. */
  decide(): Command[] {
    const commands = this.primary.decide(this.nowMs, this.nowMs, this.limits);
    this.log.push(...commands);
    this.decided.push(...commands);
    return commands;
  }

  /** Applies everything in `log`. */
  commit(): this {
    const log = this.log;
    this.log = [];
    return this.apply(...log);
  }

  query(key: string, id: LeaseId, kind: 'keepAlive' | 'timeToLive' = 'keepAlive'): this {
    this.primary[kind === 'keepAlive' ? 'renew' : kind]({
      key,
      kind,
      id,
      ticket: ++this.ticket,
      receiptMs: this.nowMs,
    });
    return this;
  }

  /** Confirms the rounds of all tickets up to `upTo`. */
  confirm(upTo = this.ticket, index = this.index): this {
    this.primary.confirmRound(upTo, index);
    return this;
  }

  takeResponses(): AddressedResponse<string>[] {
    return this.primary.takeResponses(this.nowMs);
  }

  /** Takes the responses, formatted as `key=ttl` or `key=gone`. */
  takeResults(): string[] {
    return this.takeResponses().map(
      ({ key, response }) => `${key}=${response.type === 'gone' ? 'gone' : response.remainingMs}`,
    );
  }

  /** Advances the time in turns of `stepMs`. The commands of each turn are applied in the next. */
  advance(ms: number, stepMs = 100): this {
    const endMs = this.nowMs + ms;
    while (this.nowMs < endMs) {
      this.nowMs = Math.min(endMs, this.nowMs + stepMs);
      this.commit();
      this.decide();
    }
    return this;
  }
}
