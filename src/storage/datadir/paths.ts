/**
 * The layout of a data directory:
 *
 *     <root>/LOCK/               one process at a time (lock.ts)
 *     <root>/MIGRATING           from `restore --migrate` until the member has met all others (migration-marker.ts)
 *     <root>/FOUNDING            only while members with a cluster file found their cluster (enrollment-files.ts)
 *     <root>/member.old-<time>/  a member that was replaced; never read
 *     <root>/member.new/         a member being created; temporary
 *     <root>/member/IDENTITY     cluster and member ID, current generation, boot counter
 *     <root>/member/MEMBERS      member addresses, in case the backend and the WAL have none
 *     <root>/member/PEERS        the latest known boot of each peer
 *     <root>/member/MARKS        the secrets with which peers authenticate
 *     <root>/member/CLUSTER      only with a cluster file: its ID and epoch, and the member's name
 *     <root>/member/DISOWNED     only if the member was removed, is stale or has diverged; it never rejoins
 *     <root>/member/FORCED       only if the last start had --force-new-cluster
 *     <root>/member/LOCATION     identifies the directory itself, to recognize a copy (location.ts)
 *     <root>/member/gen-<g>/log/, image/     WAL and backend of generation g; other generations are leftovers
 */
import { join } from 'node:path';

export interface GenerationPaths {
  readonly directory: string;
  readonly log: string;
  readonly backend: string;
}

export interface DataPaths {
  readonly root: string;
  readonly lock: string;
  readonly migrating: string;
  readonly founding: string;
  /** A member's directory while it is being created. */
  readonly memberNew: string;
  readonly member: string;
}

export interface MemberPaths {
  readonly identity: string;
  readonly members: string;
  readonly peers: string;
  readonly secrets: string;
  readonly cluster: string;
  readonly disowned: string;
  readonly forced: string;
  readonly location: string;
}

export function dataPaths(root: string): DataPaths {
  return {
    root,
    lock: join(root, 'LOCK'),
    migrating: join(root, 'MIGRATING'),
    founding: join(root, 'FOUNDING'),
    memberNew: join(root, 'member.new'),
    member: join(root, 'member'),
  };
}

/** A member's files, in `member` or in `member.new`. */
export function memberPaths(directory: string): MemberPaths {
  return {
    identity: join(directory, 'IDENTITY'),
    members: join(directory, 'MEMBERS'),
    peers: join(directory, 'PEERS'),
    secrets: join(directory, 'MARKS'),
    cluster: join(directory, 'CLUSTER'),
    disowned: join(directory, 'DISOWNED'),
    forced: join(directory, 'FORCED'),
    location: join(directory, 'LOCATION'),
  };
}

export function generationPaths(member: string, generation: number): GenerationPaths {
  const directory = join(member, `gen-${generation}`);
  return { directory, log: join(directory, 'log'), backend: join(directory, 'image') };
}

/** The generation number of a directory in `member`, or undefined. */
export function parseGenerationName(name: string): number | undefined {
  const match = /^gen-([1-9]\d{0,14})$/.exec(name);
  return match === null ? undefined : Number(match[1]);
}
