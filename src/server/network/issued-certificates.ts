/** Issues the certificates of a member with a cluster file, and follows a rotation of its secrets. */
import { readFile, stat } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { memberServerName, parseClusterFile, serverNameOfEpoch } from '../../credentials/cluster-file.ts';
import type { DataPaths } from '../../storage/datadir/paths.ts';
import { ClusterAuthority } from '../../transport/tls/cluster-authority.ts';
import { sharedOptions, type TlsMaterial } from '../../transport/tls/material.ts';
import { type MemberFile, toMemberFile } from '../../transport/tls/member-file.ts';
import type { TlsSettings } from '../../transport/tls/settings.ts';
import type { ClusterFileConfig } from '../config/cluster-file.ts';
import { recordRotation } from '../enrollment/binding.ts';
import type { Logger } from '../log/logger.ts';

const loopbackHosts = ['localhost', '127.0.0.1', '::1'];

export type MembersListener = (members: MemberFile['members']) => void;

export class IssuedCertificates {
  readonly #config: ClusterFileConfig;
  readonly #paths: DataPaths;
  readonly #log: Logger;
  /** The last contents that could be used. */
  #file: MemberFile;
  /** Why the current contents cannot. It is logged once. */
  #problem: string | undefined;
  #onMembers: MembersListener | undefined;

  constructor(config: ClusterFileConfig, paths: DataPaths, log: Logger) {
    this.#paths = paths;
    this.#config = config;
    this.#log = log;
    this.#file = config.contents;
  }

  /** Returns the loader of a `TlsAcceptor`. It yields the same material until that must be replaced. */
  loader(settings: TlsSettings): () => Promise<TlsMaterial> {
    let last: { readonly inputs: string; readonly material: TlsMaterial } | undefined;
    return async () => {
      await this.#reload();
      const inputs = JSON.stringify([this.#file.member.secrets, this.#hosts()]);
      if (last?.inputs !== inputs) last = { inputs, material: this.#issue(settings) };
      return last.material;
    };
  }

  get file(): MemberFile {
    return this.#file;
  }

  watchMembers(listener: MembersListener): void {
    this.#onMembers = listener;
    listener(this.#file.members);
  }

  #hosts(): readonly string[] {
    const { members, aliases, member } = this.#file;
    const serverNames = Array.from({ length: member.epoch + 1 }, (_, epoch) => serverNameOfEpoch(epoch));
    const hosts = [...members.map(({ host }) => host), ...aliases, ...this.#config.advertisedHosts];
    return [...new Set([...serverNames, ...hosts.map((host) => host.replace(/\.$/, '')), ...loopbackHosts])];
  }

  #issue(settings: TlsSettings): TlsMaterial {
    const { name } = this.#config;
    const { secrets, epoch } = this.#file.member;
    const isPeer = settings.prefix === 'peer-';
    const authority = isPeer ? ClusterAuthority.forMembers(secrets, epoch) : ClusterAuthority.forClients(secrets);
    const request = { purpose: 'host', name, hosts: this.#hosts() } as const;
    const options = { ...sharedOptions(settings, authority.ca), ...authority.issue(request) };
    return {
      incoming: options,
      outgoing: createSecureContext(options),
      expiryTimesMs: new Map(),
      warnings: [],
      issued: { serverName: memberServerName, issuers: authority.issuers },
    };
  }

  async #recordRotation(): Promise<void> {
    await recordRotation(this.#paths, this.#file.member).catch((error: unknown) => {
      this.#log.warn('cannot record the rotation in the data directory; the next start does so', { error });
    });
  }

  async #reload(): Promise<void> {
    const { path, contents } = this.#config;
    const { id, epoch } = contents.member;
    if (path === undefined) return;
    try {
      // A pipe can be read only once.
      if (!(await stat(path)).isFile()) return;
      const file = toMemberFile(parseClusterFile(await readFile(path, 'utf8'), path));
      if (file.member.id !== id) throw new Error(`${path} now belongs to another cluster; put the previous file back`);
      if (file.member.epoch !== epoch) throw new Error(`${path} has changed by --start-over; restart all members`);
      if ((file.member.rotationSteps ?? 0) < (this.#file.member.rotationSteps ?? 0)) {
        throw new Error(`${path} predates a rotation; put the current file back, or this member will not start again`);
      }
      if (file.member.secrets.join() !== this.#file.member.secrets.join()) {
        const step =
          file.member.secrets.length > 1 ? 'accepts the old and the new secret' : 'accepts only the new secret';
        this.#log.info(`the cluster file was rotated: this member ${step}`);
      }
      const isRotated = file.member.rotationSteps !== this.#file.member.rotationSteps;
      if (!isDeepStrictEqual(file.members, this.#file.members)) this.#onMembers?.(file.members);
      [this.#file, this.#problem] = [file, undefined];
      if (isRotated) await this.#recordRotation();
    } catch (error) {
      const { message } = error as Error;
      if (message !== this.#problem) this.#log.warn(`--cluster-file: ${message} (the previous contents stay in use)`);
      this.#problem = message;
    }
  }
}
