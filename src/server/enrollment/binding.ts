/** Binds a data directory to its cluster file and its member's name (docs/internals/enrollment.md). */
import { type Binding, readBinding, writeBinding } from '../../storage/datadir/enrollment-files.ts';
import { type DataPaths, memberPaths } from '../../storage/datadir/paths.ts';
import type { MemberSection } from '../../transport/tls/member-file.ts';

export function toBinding({ id, epoch, rotationSteps = 0 }: MemberSection, name: string): Binding {
  return { fileId: id, epoch, name, rotationSteps };
}

/** Binds a member that was restored or started without a cluster file. */
export async function bindMember(paths: DataPaths, section: MemberSection, name: string): Promise<void> {
  if ((await readBinding(paths)) !== undefined) return await recordRotation(paths, section);
  await writeBinding(memberPaths(paths.member), toBinding(section, name));
}

/** From then on, no file from before the rotation starts this member. */
export async function recordRotation(paths: DataPaths, { epoch, rotationSteps = 0 }: MemberSection): Promise<void> {
  const stored = await readBinding(paths);
  if (stored?.epoch !== epoch || stored.rotationSteps >= rotationSteps) return;
  await writeBinding(memberPaths(paths.member), { ...stored, rotationSteps });
}
