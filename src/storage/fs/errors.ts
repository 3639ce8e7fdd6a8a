/** Classifies the errors of file system calls. */
import { errorCode } from '../../platform/error-code.ts';

/** Linux file systems report failed checksums and damaged metadata as EBADMSG and EUCLEAN, unknown to libuv. */
const damageCodes = ['ENOENT', 'ENOTDIR', 'EISDIR', 'EIO', 'Unknown system error -74', 'Unknown system error -117'];

export function hasErrorCode(error: unknown, ...codes: string[]): error is NodeJS.ErrnoException {
  return error instanceof Error && codes.includes(errorCode(error));
}

export function isNotFoundError(error: unknown): boolean {
  return hasErrorCode(error, 'ENOENT');
}

export function isNoSpace(error: unknown): boolean {
  return hasErrorCode(error, 'ENOSPC', 'EDQUOT');
}

/**
 * Describes a read error that means damage. Rethrows one that says nothing about the data, such as a lack of file
 * descriptors.
 */
export function describeReadError(error: unknown): string {
  if (!hasErrorCode(error, ...damageCodes)) throw error;
  return `it cannot be read (${error.message})`;
}
