/**
 * Loads the ASN.1 packages on first use. Only creating certificates and reading CRLs needs them, and loading them would slow down every
 * start. The bundler does not follow this `require`, so they also stay outside the bundled programs.
 */
import { createRequire } from 'node:module';
import type * as Schema from '@peculiar/asn1-schema';
import type * as X509 from '@peculiar/asn1-x509';
import type * as Asn1 from 'asn1js';

interface Asn1Packages {
  readonly asn1: typeof Asn1;
  readonly schema: typeof Schema;
  readonly x509: typeof X509;
}

let loaded: Asn1Packages | undefined;

export function asn1Packages(): Asn1Packages {
  if (loaded !== undefined) return loaded;
  const load = createRequire(import.meta.url);
  loaded = { asn1: load('asn1js'), schema: load('@peculiar/asn1-schema'), x509: load('@peculiar/asn1-x509') };
  return loaded;
}
