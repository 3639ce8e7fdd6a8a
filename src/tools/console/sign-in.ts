/** Decides when the sign-in form is shown, and signs the user in and out. `views/sign-in.tsx` renders the form. */
import { ApiError, fetchMembers, isSignedIn, signIn, signOut } from './api.ts';
import { noneReady } from './availability.ts';
import { beginUserEpoch, connection, forgetUser, updateConnection } from './connection.ts';
import { passes, usesOwnMember } from './failover.ts';
import { formatError } from './format.ts';
import { describeFailover, recordMembers, selectMember } from './member-choice.ts';
import { redraw } from './redraw.ts';
import { changeRoute } from './route.ts';

export type SignInError =
  { readonly type: 'invalidToken' | 'noQuorum' | 'wrongPassword' } | { readonly type: 'other'; readonly text: string };

interface Form {
  /** The page waits for a user with whom a poll succeeds. */
  needsUser: boolean;
  /** A certificate identifies the user, but they have asked to use a password instead. */
  isRequested: boolean;
  error: SignInError | undefined;
}

const state: Form = { needsUser: false, isRequested: false, error: undefined };
export const form: Readonly<Form> = state;
export const isFormShown = (): boolean => state.needsUser || state.isRequested;

function updateForm(change: Partial<Form>): void {
  Object.assign(state, change);
  redraw();
}

/** Call it when a poll is refused for lack of a valid user. */
export function showForm(): void {
  if (isSignedIn()) updateForm({ error: { type: 'invalidToken' } });
  // Polls continue while the user types, and are refused too. They must not reset the page.
  else if (isFormShown()) return;
  dropUser();
  updateForm({ needsUser: true });
}

/** Call it when a poll has succeeded. */
export function hideForm(): void {
  updateForm({ needsUser: false, error: undefined });
}

/** Moves to a member that can check a password, or shows that there is none. These requests need no user. */
export async function findMemberForSignIn(): Promise<void> {
  if (usesOwnMember()) await fetchMembers().then(recordMembers, () => {});
  const isReady = (await passes('readyz')) || (await selectMember('is not ready', 'readyz')) !== 'none';
  // The user may have signed in or closed the form during these requests.
  if (!isFormShown()) return;
  if (isReady && state.error?.type === 'noQuorum') updateForm({ error: undefined });
  updateConnection({ notice: isReady ? undefined : noneReady, banner: describeFailover('Signing in at') });
}

/** Returns whether the password was accepted. The form stays until the next poll has a status to replace it with. */
export async function submitPassword(name: string, password: string): Promise<boolean> {
  // Without a quorum, the request fails only after seconds, so the error is shown at once. The request is still sent,
  // because members that are not ready may have a quorum all the same.
  updateForm({ error: connection.notice === noneReady ? { type: 'noQuorum' } : undefined });
  try {
    await signIn(name, password);
  } catch (error) {
    updateForm({ error: classify(error) });
    return false;
  }
  // A poll that began before the sign-in has no token, and its refusal would sign the user out. A new epoch ends it.
  beginUserEpoch();
  updateForm({ needsUser: true, isRequested: false });
  return true;
}

function classify(error: unknown): SignInError {
  if (error instanceof ApiError && error.isUnavailable) return { type: 'noQuorum' };
  const text = formatError(error);
  return text.includes('authentication failed') ? { type: 'wrongPassword' } : { type: 'other', text };
}

/** Signs the user out. The page's address may name their locks, so it is cleared too. */
export function leave(): void {
  dropUser();
  updateForm({ needsUser: true });
  changeRoute({ view: '', namespace: '', name: '', filter: '', page: '' });
}

/** Opens or closes the form for a user whom a certificate identifies. */
export function toggleForm(): void {
  dropUser();
  updateForm({ needsUser: false, isRequested: !state.isRequested, error: undefined });
}

function dropUser(): void {
  signOut();
  forgetUser();
}
