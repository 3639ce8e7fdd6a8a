/** Certificate revocation lists for tests. They are unsigned, as neither members nor etcd verify the signature. */
import { X509Certificate } from 'node:crypto';
import { AsnConvert } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import type { KeyPair } from '../../src/transport/tls/authority.ts';

/** A CRL in DER, whose next update is overdue. */
export function createCrl(...revoked: readonly KeyPair[]): Buffer {
  const parsed = revoked.map(({ cert }) => AsnConvert.parse(new X509Certificate(cert).raw, x509.Certificate));
  return createCrlForSerials(parsed.map(({ tbsCertificate }) => tbsCertificate.serialNumber));
}

export function createCrlForSerials(serials: readonly ArrayBuffer[], date = '2020-01-01'): Buffer {
  const time = new x509.Time(new Date(date));
  const algorithm = new x509.AlgorithmIdentifier({ algorithm: '1.2.840.10045.4.3.2' });
  const entries = serials.map(
    (userCertificate) => new x509.RevokedCertificate({ userCertificate, revocationDate: time }),
  );
  const tbsCertList = new x509.TBSCertList({
    version: x509.Version.v2,
    signature: algorithm,
    thisUpdate: time,
    nextUpdate: time,
    ...(entries.length === 0 ? {} : { revokedCertificates: entries }),
  });
  const list = new x509.CertificateList({ tbsCertList, signatureAlgorithm: algorithm, signature: new ArrayBuffer(8) });
  return Buffer.from(AsnConvert.serialize(list));
}

export function crlPem(der: Buffer): string {
  return `-----BEGIN X509 CRL-----\n${der.toString('base64')}\n-----END X509 CRL-----\n`;
}
