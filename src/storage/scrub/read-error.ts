/** Distinguishes read errors that mean damage from those that say nothing about the data, such as a lack of file descriptors. */

/** Linux file systems report failed checksums and corrupt metadata as EBADMSG and EUCLEAN, which libuv has no names for. */
const damageCodes = /^(ENOENT|ENOTDIR|EISDIR|EIO|Unknown system error -(74|117))$/;

/** Describes the damage, or rethrows an error that does not indicate any. */
export function describeReadError(error: unknown): string {
  const { code = '', message } = error as NodeJS.ErrnoException;
  if (!damageCodes.test(code)) throw error;
  return `it cannot be read (${message})`;
}
