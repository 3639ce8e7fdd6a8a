/** `leasectl cert --cluster-file`: writes a client's credentials in the forms that other programs and browsers read. */

import { join } from 'node:path';
import { shell } from '../../base/shell.ts';
import { teamOfCertificate } from '../../client/team.ts';
import type { ClusterFile } from '../../credentials/cluster-file.ts';
import { teamNamespace } from '../../proto/team.ts';
import { browserFile, browserPassword } from '../../transport/tls/certificate-folder.ts';
import { ClusterAuthority } from '../../transport/tls/cluster-authority.ts';
import { formatClientFile, toMemberFile } from '../../transport/tls/member-file.ts';
import { encodePkcs12 } from '../../transport/tls/pkcs12.ts';
import { StagedFiles } from '../../transport/tls/staged-files.ts';
import type { Context } from './context.ts';
import { badArgs } from './exit.ts';

/** Without --client, it exports the file's own certificate. An earlier export is replaced. */
export function exportClients({ values, sink }: Context, file: ClusterFile): void {
  const names = values
    .text('client')
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '');
  const invalid = names.find((name) => !/^\w[\w.@-]{0,63}$/.test(name));
  if (invalid !== undefined) throw badArgs(`${JSON.stringify(invalid)} cannot name a folder`);
  const authority = names.length === 0 ? undefined : ClusterAuthority.forClients(toMemberFile(file).member.secrets);
  const endpoints = file.members.map(({ clientUrl }) => clientUrl).join();
  const files = new StagedFiles();
  const folders = (names.length === 0 ? ['client'] : [...new Set(names)]).map((name) => {
    const client = authority?.issueClient(name, file.client.epoch) ?? file.client;
    const folder = join(values.text('out'), name);
    if (files.has(join(folder, 'client.key')) && !files.has(join(folder, 'client.json'))) {
      throw badArgs(`${folder} has a certificate that is not from a cluster file; use another --out`);
    }
    const earlier = files.has(join(folder, 'client.crt')) ? files.read(join(folder, 'client.crt')).data : client.cert;
    const team = teamOfCertificate(client.cert)?.team;
    if (teamOfCertificate(earlier)?.team !== team) {
      throw badArgs(`${folder} has the certificate of another team; use another --out`);
    }
    files.stage(join(folder, 'ca.crt'), client.ca);
    files.stage(join(folder, 'client.crt'), client.cert);
    files.stage(join(folder, 'client.key'), client.key);
    files.stage(join(folder, browserFile), encodePkcs12(client, `leasehold ${name}`, browserPassword));
    files.stage(join(folder, 'client.json'), formatClientFile(file.members, client));
    // Without a final line break, a program can use these two as it reads them.
    files.stage(join(folder, 'endpoints'), endpoints);
    files.stage(join(folder, 'prefix'), team === undefined ? '' : teamNamespace(team));
    return folder;
  });
  files.write();
  const [folder] = folders as [string];
  const lines = [
    `Wrote ${folders.join(', ')}. To connect:`,
    shell`  leasectl --cluster-file=${join(folder, 'client.json')} member list`,
    shell`  etcdctl --endpoints=${endpoints} --cacert=${folder}/ca.crt --cert=${folder}/client.crt --key=${folder}/client.key member list`,
    `Programs find the members in ${join(folder, 'endpoints')}, and a team's prefix for keys in ${join(folder, 'prefix')}.`,
    shell`To open the web console: leasectl --cluster-file=${join(folder, 'client.json')} console`,
    `For the members' own, a browser imports ${join(folder, browserFile)}, with the password ${browserPassword}, and trusts ${join(folder, 'ca.crt')}.`,
    `Then open ${file.members[0]?.clientUrl}/console.`,
  ];
  sink.out(lines.map((line) => `${line}\n`).join(''));
}
