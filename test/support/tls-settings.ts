/** A member's default TLS settings. Tests add the file paths. */
import type { TlsSettings } from '../../src/transport/tls/settings.ts';

export const defaultTls: Omit<TlsSettings, 'certFile' | 'keyFile' | 'caFile'> = {
  prefix: '',
  crlFile: undefined,
  requiresClientCert: true,
  hostsAllowed: [],
  namesAllowed: [],
  selfSigned: undefined,
  verifiesMemberHosts: false,
  clientCertFile: undefined,
  clientKeyFile: undefined,
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.3',
  ciphers: undefined,
};
