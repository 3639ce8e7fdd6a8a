/** Tells a member that the client is this library, which changes its connection without being asked to. */
export const libraryUserAgent = 'leasehold-client';
