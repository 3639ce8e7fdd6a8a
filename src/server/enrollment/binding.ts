/** Binds a data directory to its cluster file and its member's name (docs/decisions/0073). */
import { memberName } from '../../core/node/leader/membership-changes.ts';
import type { BootResult } from '../../storage/boot.ts';
import { type Binding, readBinding, writeBinding } from '../../storage/datadir/enrollment-files.ts';
import { type DataPaths, memberPaths } from '../../storage/datadir/paths.ts';
import type { MemberSection } from '../../transport/tls/member-file.ts';
import { StartupError } from '../startup-error.ts';

export function toBinding({ id, epoch, rotationSteps = 0 }: MemberSection, name: string): Binding {
  return { fileId: id, epoch, name, rotationSteps };
}

/** Binds a member that was restored or started with etcd's flags. Throws if the name is that of another member. */
export async function bindMember(
  paths: DataPaths,
  section: MemberSection,
  name: string,
  { identity, membership, machine }: BootResult,
): Promise<void> {
  if ((await readBinding(paths)) !== undefined) return await recordRotation(paths, section);
  const names = new Map(membership.members.map((member) => [member.id, memberName(machine, member)]));
  const ownName = names.get(identity.memberId);
  if (ownName !== name && [...names.values()].includes(name)) {
    const remedy = `use --name=${ownName}, or the --data-dir of ${name}`;
    throw new StartupError(
      `--name: ${paths.root} has the data of member ${ownName}, and ${name} is another member; ${remedy}`,
    );
  }
  await writeBinding(memberPaths(paths.member), toBinding(section, name));
}

/** From then on, no file from before the rotation starts this member. */
export async function recordRotation(paths: DataPaths, { epoch, rotationSteps = 0 }: MemberSection): Promise<void> {
  const stored = await readBinding(paths);
  if (stored?.epoch !== epoch || stored.rotationSteps >= rotationSteps) return;
  await writeBinding(memberPaths(paths.member), { ...stored, rotationSteps });
}
