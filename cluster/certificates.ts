/** Certificates of a local cluster, for `npm start -- --tls`. They are made once and lie beside the data. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { browserFile, CertificateFolder } from '../src/tls/folder.ts';

/** What a client shows and trusts, as paths and as PEM. */
export interface ClientCertificate {
  readonly paths: { readonly ca: string; readonly cert: string; readonly key: string; readonly browser: string };
  readonly pem: { readonly ca: string; readonly cert: string; readonly key: string };
}

/** Makes what is missing for members of these names. */
export function clientCertificateIn(path: string, names: readonly string[]): ClientCertificate {
  const folder = new CertificateFolder(path);
  for (const name of names) if (!folder.has(name)) folder.addMember(name, [], join(path, name));
  if (!folder.has('client')) folder.addClient('client');
  // A folder of an older program lacks it.
  else if (!folder.has(join('client', browserFile))) folder.addBrowserFile('client');
  folder.write();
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
