/** The error for damage to version files. */

/** A version file, or their catalog, is missing or not as it was written. The message names it. */
export class VersionFileDamage extends Error {
  override readonly name = 'VersionFileDamage';
}
