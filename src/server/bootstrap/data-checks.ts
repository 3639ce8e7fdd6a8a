/** Rejects loaded data with which this member cannot run. Each check throws a `StartupError`. */
import { shell } from '../../base/shell.ts';
import { memberName } from '../../core/node/leader/membership-changes.ts';
import type { BootResult } from '../../storage/boot.ts';
import { StartupError } from '../startup-error.ts';

export function checkCanParticipate(root: string, booted: BootResult): void {
  checkIsListed(root, booted);
  checkCanCatchUp(root, booted);
}

/** A member that is not in its own member list could neither lead nor follow. */
function checkIsListed(root: string, { identity, membership, entries, base }: BootResult): void {
  if (membership.members.some(({ id }) => id === identity.memberId)) return;
  const unlisted = `${root} belongs to member ${identity.memberId.toString(16)}, which its own cluster does not list`;
  // The first entry is only the member list.
  const hasData = base.index > 0 || entries.length > 1;
  if (hasData) throw new StartupError(`--data-dir: ${unlisted}; restore a backup`);
  // Data format 1 created such a directory if a single member's flags gave its peer URL in two different forms.
  const cause = 'it was created with mismatched peer URLs, never served requests, and has no data';
  throw new StartupError(`--data-dir: ${unlisted}; ${cause}: remove it and start again`);
}

/** A member that needs a snapshot needs another voter to send it. */
function checkCanCatchUp(root: string, { identity, membership, needsSnapshot }: BootResult): void {
  if (!needsSnapshot || membership.configuration.voters.some((id) => id !== identity.memberId)) return;
  const lost = `the backend in ${root} is lost and the WAL has been truncated`;
  throw new StartupError(`--data-dir: ${lost}; no other member can send a snapshot: restore a backup`);
}

/** Throws if `name` is that of another member. The two would be dialed at each other's addresses. */
export function checkName(root: string, name: string, { identity, membership, machine }: BootResult): void {
  const names = new Map(membership.members.map((member) => [member.id, memberName(machine, member)]));
  const ownName = names.get(identity.memberId);
  if (!ownName || ownName === name || ![...names.values()].includes(name)) return;
  const remedy = `use ${shell`--name=${ownName}`}, or the --data-dir of ${name}`;
  throw new StartupError(`--name: ${root} has the data of member ${ownName}, and ${name} is another member; ${remedy}`);
}
