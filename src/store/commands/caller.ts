/** The authenticated user on whose behalf a request runs. */

export interface Caller {
  readonly user: string;
  /**
   * The auth revision at which the user's password was set. If the stored `User.since` (`codec.ts`) differs, the password has changed or
   * the user was recreated after this caller authenticated, and the request is denied.
   */
  readonly since: number;
}

/** Why authorization failed: no user, stale credentials, or missing permission. */
export type Denial = 'userEmpty' | 'authOldRevision' | 'permissionDenied';

/** The caller of a member's own commands, such as automatic compactions. No client can use it, because user names are never empty. */
export const internalCaller: Caller = { user: '', since: 0 };
