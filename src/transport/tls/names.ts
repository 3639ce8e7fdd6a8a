/** Reads and matches the names in a certificate by the rules of Go, and so of etcd. */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { TlsSettings } from './settings.ts';

/** The last common name of the subject, without escapes; '' if there is none. */
export function commonName(certificate: X509Certificate): string {
  const names: string | string[] | undefined = certificate.toLegacyObject().subject?.CN;
  return [names].flat().at(-1) ?? '';
}

/** The DNS names and IP addresses among the subject alternative names. */
export function certificateHosts(certificate: X509Certificate): readonly string[] {
  return alternativeNames(certificate, /^(?:DNS|IP Address):(.*)/);
}

/** Whether the certificate satisfies the lists of allowed common names and host names. An empty list allows all. */
export function isAllowed(
  certificate: X509Certificate,
  { hostsAllowed, namesAllowed }: Pick<TlsSettings, 'hostsAllowed' | 'namesAllowed'>,
): boolean {
  if (namesAllowed.length > 0 && !namesAllowed.includes(commonName(certificate))) return false;
  return hostsAllowed.length === 0 || hostsAllowed.some((host) => matchesHost(certificate, host));
}

/** Unlike this, `checkHost` also accepts the common name, `a*.example.com`, and any subdomain for `.example.com`. */
export function matchesHost(certificate: X509Certificate, host: string): boolean {
  const address = host.replace(/^\[(.*)\]$/, '$1').replace(/^::ffff:(?=\d+\.)|%.*/gi, '');
  if (isIP(address) !== 0) return certificate.checkIP(address) !== undefined;
  const name = host.toLowerCase().replace(/\.$/, '');
  const patterns = [name, name.replace(/^[\w-]+\./, '*.')];
  return alternativeNames(certificate, /^DNS:(.+)/).some((each) => patterns.includes(each.toLowerCase()));
}

/** Node escapes commas within a name, so splitting at them is safe. */
function alternativeNames({ subjectAltName = '' }: X509Certificate, pattern: RegExp): readonly string[] {
  return subjectAltName.split(', ').flatMap((entry) => pattern.exec(entry)?.[1] ?? []);
}
