/** The authenticated user on whose behalf a request runs. */

export interface Caller {
  readonly user: string;
  /**
   * `User.since` at authentication. If the stored value differs, the password has changed or the user was recreated
   * after this caller authenticated, and the request is denied.
   */
  readonly since: number;
}

/** Why authorization failed: no user, stale credentials, or missing permission. */
export type Denial = 'userEmpty' | 'authOldRevision' | 'permissionDenied';

/** The caller of a member's own commands, such as automatic compactions. No client's user name is empty. */
export const internalCaller: Caller = { user: '', since: 0 };
