/** Finds the endpoint of every member, for commands that query each of them. */
import { LeaseError } from '../../client/errors.ts';
import { type Context, localRead } from './context.ts';

export interface MemberEndpoint {
  /** Undefined if the member list is unavailable. */
  readonly id?: bigint;
  readonly name: string;
  /** Empty if the member has not started yet. */
  readonly endpoint: string;
}

/** Returns the members' advertised endpoints, or the configured endpoints if the member list is unavailable. */
export async function listMemberEndpoints(context: Context): Promise<readonly MemberEndpoint[]> {
  const configured = await context.endpoints();
  try {
    const { members } = await context.call('memberList', {}, localRead);
    return members.map(({ name, clientURLs, ID }) => ({
      id: ID,
      name: name === '' ? ID.toString(16) : name,
      endpoint: clientURLs[0] ?? '',
    }));
  } catch (error) {
    if (!(error instanceof LeaseError)) throw error;
    return configured.map((endpoint) => ({ name: endpoint, endpoint }));
  }
}
