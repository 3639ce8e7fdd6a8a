/**
 * Loads the ASN.1 packages on first use. Only creating certificates and reading CRLs needs them, and loading them would
 * slow down every start. The bundler does not follow `createRequire`, so they also stay outside the bundled programs.
 */
import { createRequire } from 'node:module';
import type * as Schema from '@peculiar/asn1-schema';
import type * as X509 from '@peculiar/asn1-x509';
import type * as Asn1 from 'asn1js';

const loaded = new Map<string, unknown>();

function load<T>(name: string): T {
  if (!loaded.has(name)) loaded.set(name, createRequire(import.meta.url)(name));
  return loaded.get(name) as T;
}

export const asn1Packages = {
  get asn1() {
    return load<typeof Asn1>('asn1js');
  },
  get schema() {
    return load<typeof Schema>('@peculiar/asn1-schema');
  },
  get x509() {
    return load<typeof X509>('@peculiar/asn1-x509');
  },
};
