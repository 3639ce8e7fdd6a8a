/**
 * Upgrades a new cluster to this release's data format once all members are connected and support it. An existing cluster is upgraded only
 * by the first command that needs the format, so that its members can be downgraded until then (docs/decisions/0037).
 *
 * The data format is a version number that determines which commands and records may be stored.
 */
import { extrasDataFormat } from '../../base/data-format.ts';
import type { RaiseFormat } from '../../state/commands/command.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { MemberId } from '../../storage/format/entry.ts';
import { decodeMembership } from '../../storage/format/membership.ts';
import type { NodeOptions } from '../options.ts';
import type { PeersPort } from '../ports.ts';

/** The interval between checks, which also retries a lost command. */
const checkIntervalMs = 100;

export class FormatUpgrade {
  readonly #member: MemberId;
  readonly #isNew: boolean;
  readonly #machine: StateMachine;
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor({ member, isNew = false }: Pick<NodeOptions, 'member' | 'isNew'>, machine: StateMachine) {
    this.#member = member;
    this.#machine = machine;
    this.#isNew = isNew;
  }

  /** Returns the `raise` command, which upgrades the data format, if it is due. */
  decide(peers: Pick<PeersPort, 'supportedFormat'>, nowMs: number): RaiseFormat | undefined {
    if (!this.#isNew || nowMs < this.#nextMs || this.#machine.scalars.get('format') >= extrasDataFormat)
      return undefined;
    this.#nextMs = nowMs + checkIntervalMs;
    const members = decodeMembership(this.#machine.configuration)?.members ?? [];
    const supportsFormat = (id: MemberId): boolean =>
      id === this.#member ||
      peers.supportedFormat === undefined ||
      (peers.supportedFormat(id) ?? 0) >= extrasDataFormat;
    return members.length > 0 && members.every(({ id }) => supportsFormat(id))
      ? { type: 'raise', format: extrasDataFormat }
      : undefined;
  }
}
