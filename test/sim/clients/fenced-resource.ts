/**
 * An external resource that a lock protects. It rejects a write whose fencing token is lower than the highest it has
 * seen. The count of rejections shows that holders do write after losing their lock.
 */
export class FencedResource {
  #newestToken = 0;
  accepted = 0;
  /** The number of writes that were rejected for a stale token. */
  fencedWrites = 0;

  get newestToken(): number {
    return this.#newestToken;
  }

  /** Returns false if the token is stale. */
  write(token: number): boolean {
    if (token < this.#newestToken) {
      this.fencedWrites++;
      return false;
    }
    this.#newestToken = token;
    this.accepted++;
    return true;
  }
}
