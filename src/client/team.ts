/** Finds the team of a client in its certificate, and the namespace that follows from it. */
import { X509Certificate } from 'node:crypto';
import { parseTeamUser, type TeamUser, teamNamespace } from '../proto/team.ts';
import { invalidArgument } from './errors.ts';
import type { TlsOptions } from './transport/tls.ts';
import { hasPrefix, type KeyLike, toBytes } from './values.ts';

export function teamOfCertificate(cert: TlsOptions['cert']): TeamUser | undefined {
  try {
    return cert === undefined ? undefined : parseTeamUser(/^CN=(.*)$/m.exec(new X509Certificate(cert).subject)?.[1]);
  } catch {
    // `loadClientTls` says what is wrong with it.
    return undefined;
  }
}

/** A given namespace means the same keys with any file, so that instances with different files share their locks. */
export function resolveNamespace(given: KeyLike | undefined, user: TeamUser | undefined): Uint8Array {
  const own = user === undefined ? '' : teamNamespace(user.team);
  const namespace = toBytes(given ?? own);
  if (hasPrefix(namespace, toBytes(own))) return namespace;
  throw invalidArgument(`the team ${user?.team} can use only keys under ${own}; omit namespace, or begin it with that`);
}
