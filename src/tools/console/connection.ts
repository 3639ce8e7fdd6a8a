/** Holds what the page knows about its connection to the cluster. `poll.ts` updates it, and the views read it. */
import type { ClusterStatus } from './api.ts';
import type { Notice } from './availability.ts';
import type { Banner } from './member-choice.ts';
import { redraw } from './redraw.ts';
import { recordScope } from './scope.ts';

interface State {
  /** The last response for this user. */
  status: ClusterStatus | undefined;
  polledAtMs: number;
  /** Whether the last poll succeeded. */
  isConnected: boolean;
  /** What keeps the cluster from serving, or the page from reaching it. */
  notice: Notice | undefined;
  /** Says which member the page uses, and why. */
  banner: Banner | undefined;
  isPaused: boolean;
  /** A counter that rises when the user or their permissions change. The views then discard all that they have read. */
  userEpoch: number;
  /** A counter that rises when the views should read their data again at once. */
  version: number;
}

const state: State = {
  status: undefined,
  polledAtMs: 0,
  isConnected: false,
  notice: undefined,
  banner: undefined,
  isPaused: false,
  userEpoch: 0,
  version: 0,
};
export const connection: Readonly<State> = state;
let epochEnd = new AbortController();

export function updateConnection(change: Partial<State>): void {
  Object.assign(state, change);
  redraw();
}

/** Returns a signal that aborts when the user or their permissions next change. */
export const untilUserChanges = (): AbortSignal => epochEnd.signal;

export function beginUserEpoch(): void {
  epochEnd.abort();
  epochEnd = new AbortController();
  updateConnection({ userEpoch: state.userEpoch + 1 });
}

/** Removes from the page all that was shown to the present user. */
export function forgetUser(): void {
  recordScope({});
  beginUserEpoch();
  updateConnection({ status: undefined, isConnected: false, notice: undefined, banner: undefined, isPaused: false });
}

export function togglePause(): void {
  updateConnection({ isPaused: !state.isPaused, version: state.version + 1 });
}

/** Makes the views read their data at once, so that they show the effect of an action. */
export function readAgain(): void {
  updateConnection({ isPaused: false, version: state.version + 1 });
}
