/** Reads the parts of a cluster file that only members have, and formats both kinds of file. */
import {
  type ClientCredentials,
  type ClusterFile,
  ClusterFileError,
  clusterFileFormat,
  type ListedMember,
  parseHostName,
  readSection,
  sealSection,
} from '../../credentials/cluster-file.ts';

/** The part of a member's file that `leasehold init` generates. */
export interface MemberSection {
  /** Random. It stays the same through every change of the file. */
  readonly id: string;
  /** The number of times that the cluster has started over. */
  readonly epoch: number;
  /** 32 random bytes each, the newest first. There are two during a rotation. */
  readonly secrets: readonly string[];
  /** The number of steps of rotations so far. Absent before the first. */
  readonly rotationSteps?: number;
  /** The right to found ends at this time, and applies only to these members (`describeFounders`). */
  readonly foundUntil: string;
  readonly founders: string;
}

export interface MemberFile extends Omit<ClusterFile, 'json'> {
  /** Further host names for the members' certificates, such as that of a load balancer. */
  readonly aliases: readonly string[];
  readonly member: MemberSection;
}

/** Throws a `ClusterFileError`. */
export function toMemberFile({ json, ...file }: ClusterFile): MemberFile {
  const { label } = file;
  if (json['member'] === undefined) {
    throw new ClusterFileError(`${label} is a client's file, which has no secret; use member.json`);
  }
  const member = readSection(json, 'member', label) as unknown as MemberSection;
  try {
    return { ...file, aliases: parseAliases([json['aliases'] ?? []].flat()), member };
  } catch (error) {
    throw new ClusterFileError(`${label}: "aliases": ${(error as Error).message}`);
  }
}

/** Throws a `ClusterFileError`. */
export function parseAliases(aliases: readonly unknown[]): readonly string[] {
  return aliases.map((alias) => {
    const host = typeof alias === 'string' ? parseHostName(alias.trim()) : undefined;
    if (host !== undefined) return host;
    throw new ClusterFileError(`${JSON.stringify(alias)} is not a host name or IP address; omit any scheme and port`);
  });
}

export function describeFounders(members: readonly ListedMember[]): string {
  return members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
}

/** The time until which the file may found a cluster. It is 0 once the list was edited. */
export function foundUntilMs({ members, member }: MemberFile): number {
  return describeFounders(members) === member.founders ? Date.parse(member.foundUntil) : 0;
}

export function formatClientFile(members: readonly ListedMember[], client: ClientCredentials): string {
  return format(members, { client: sealSection(client) });
}

export function formatMemberFile({ members, aliases, member, client }: Omit<MemberFile, 'label'>): string {
  return format(members, { aliases, member: sealSection(member), client: sealSection(client) });
}

function format(members: readonly ListedMember[], rest: object): string {
  const addresses = Object.fromEntries(members.map(({ name, address }) => [name, address]));
  return `${JSON.stringify({ format: clusterFileFormat, members: addresses, ...rest }, undefined, 2)}\n`;
}
