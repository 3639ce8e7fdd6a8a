/** Tells from a team's user whether its file still works under a cluster file (docs/decisions/0080). */
import { ClusterAuthority } from './cluster-authority.ts';
import type { MemberSection } from './member-file.ts';

/** A file is `rotating` if the old secret of a rotation in progress has signed it, and `ended` if no secret has. */
export type FileState = 'current' | 'rotating' | 'ended' | 'unknown';

/** A team's user has a role without permissions, whose name identifies the CA of its file. */
const issuerRolePrefix = 'signed-by-';

/** The newest first. */
export function issuerRolesOf({ secrets }: MemberSection): readonly string[] {
  return ClusterAuthority.fingerprintsForClients(secrets).map((each) => issuerRolePrefix + each);
}

/** `roles` are those of the user. */
export function fileStateOf(roles: readonly string[], section: MemberSection): FileState {
  const role = roles.find((each) => each.startsWith(issuerRolePrefix));
  const { epoch, rotationSteps = 0 } = section;
  // A user from 0.6 has no such role. Its file has worked for as long as the cluster's first secret.
  if (role === undefined && (epoch > 0 || rotationSteps > 1)) return 'unknown';
  const age = role === undefined ? rotationSteps : issuerRolesOf(section).indexOf(role);
  return age < 0 ? 'ended' : age === 0 ? 'current' : 'rotating';
}
