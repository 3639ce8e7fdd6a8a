/** This release, and the oldest one whose members it works with. */

export const release = '0.8.0';

/** The previous release. The peer handshake rejects older members, so no other code needs to allow for them. */
export const oldestPeerRelease = '0.7.0';

export function isSupportedPeerRelease(peerRelease: string): boolean {
  return toNumber(peerRelease) >= toNumber(oldestPeerRelease);
}

/** A number that orders releases, or NaN if the text is not a release. */
function toNumber(text: string): number {
  const [, major, minor, patch] = /^(\d+)\.(\d+)\.(\d+)/.exec(text) ?? [];
  return (Number(major) * 1_000 + Number(minor)) * 1_000 + Number(patch);
}
