/**
 * Recognizes the users and the leases of teams (docs/decisions/0080). A team's name and number are part of the names of
 * its users, and the number is the top 16 bits of the IDs of its leases. The member, the client and `leasectl` must
 * agree on this.
 */

export interface TeamUser {
  readonly team: string;
  readonly number: number;
  /** Counts the team's files, from 1. */
  readonly generation: number;
}

/** The name in the certificate of the shared `client.json`. */
export const sharedUser = 'client';

export const teamNamePattern = /^[a-z0-9][a-z0-9_.-]{0,31}$/;
export const teamNumberMin = 0x7800;
export const teamsMax = 0x800;
/** The bits of a lease ID below the team's number. */
export const leaseSerialBits = 48;

const userPattern = /^(.+)@team-(7[89a-f][0-9a-f]{2})-([1-9]\d{0,5})-[0-9a-f]{12}$/;
const serialShift = BigInt(leaseSerialBits);

/** `nonce` is 12 random hexadecimal digits, so that no user's name is ever used again. */
export function formatTeamUser({ team, number, generation }: TeamUser, nonce: string): string {
  return `${team}@team-${number.toString(16)}-${generation}-${nonce}`;
}

export function parseTeamUser(user: string | undefined): TeamUser | undefined {
  if (user?.includes('@team-') !== true) return undefined;
  const [, team, number = '', generation] = userPattern.exec(user) ?? [];
  return team === undefined ? undefined : { team, number: Number.parseInt(number, 16), generation: Number(generation) };
}

export function teamNamespace(team: string): string {
  return `${team}/`;
}

/** The number of the team to which the ID belongs, or undefined if it belongs to none. */
export function teamOfLease(id: bigint): number | undefined {
  const number = Number(id >> serialShift);
  return number >= teamNumberMin ? number : undefined;
}

/** Replaces the top bits of `id` by the team's number. */
export function toTeamLease(number: number, id: bigint): bigint {
  return (BigInt(number) << serialShift) | BigInt.asUintN(leaseSerialBits, id);
}
