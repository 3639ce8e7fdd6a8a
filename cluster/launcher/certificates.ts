/** Creates the certificates for `npm start -- --tls`. They are stored next to the data and reused. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { browserFile, CertificateFolder } from '../../src/transport/tls/certificate-folder.ts';

/** A client's certificate, key and CA, as paths and as PEM. */
export interface ClientCertificate {
  readonly paths: { readonly ca: string; readonly cert: string; readonly key: string; readonly browser: string };
  readonly pem: { readonly ca: string; readonly cert: string; readonly key: string };
}

/** Creates any missing certificates for the named members and for a client, and returns the client's. */
export function ensureCertificates(path: string, names: readonly string[]): ClientCertificate {
  const folder = new CertificateFolder(path);
  for (const name of names) if (!folder.has(name)) folder.addMember(name, [], join(path, name));
  if (!folder.has('client')) folder.addClient('client');
  // A stored folder may lack the browser file.
  else if (!folder.has(join('client', browserFile))) folder.addBrowserFile('client');
  folder.write();
  return readClientCertificate(path);
}

/** Reads the folder `client` in `path`, as `leasectl cert` writes it. */
export function readClientCertificate(path: string): ClientCertificate {
  const file = (name: string): string => join(path, 'client', name);
  const paths = { ca: file('ca.crt'), cert: file('client.crt'), key: file('client.key'), browser: file(browserFile) };
  const text = (name: string): string => readFileSync(name, 'utf8');
  return { paths, pem: { ca: text(paths.ca), cert: text(paths.cert), key: text(paths.key) } };
}

/** Flags with which a member serves clients over TLS. */
export function certificateFlags(path: string, name: string): readonly string[] {
  const file = (each: string): string => join(path, name, each);
  return [
    `--cert-file=${file('server.crt')}`,
    `--key-file=${file('server.key')}`,
    `--trusted-ca-file=${file('clients-ca.crt')}`,
  ];
}

/** Flags with which a member uses TLS on both of its ports. */
export function allCertificateFlags(path: string, name: string): readonly string[] {
  const file = (each: string): string => join(path, name, each);
  return [
    ...certificateFlags(path, name),
    `--peer-cert-file=${file('peer.crt')}`,
    `--peer-key-file=${file('peer.key')}`,
    `--peer-trusted-ca-file=${file('members-ca.crt')}`,
  ];
}
