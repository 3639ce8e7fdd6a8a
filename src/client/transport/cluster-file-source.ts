/** Follows a client's cluster file, so that a running client gets rotated credentials and new addresses. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { type ClusterFile, describeExposure, isFileContents, readClusterFile } from '../../credentials/cluster-file.ts';
import type { Clock } from '../clock.ts';
import { invalidArgument } from '../errors.ts';
import { warn } from '../warnings.ts';
import type { Balancer } from './balancer.ts';
import { startPolling } from './poller.ts';
import { clusterTls, type TlsOptions } from './tls.ts';

const pollMs = 5_000;
const warnedPaths = new Set<string>();

export class ClusterFileSource {
  readonly #source: string;
  #file: ClusterFile;

  /** Throws `invalid_argument` if the file cannot be used. */
  constructor(source: string) {
    this.#source = isFileContents(source) ? source : resolve(source);
    try {
      this.#file = readClusterFile(this.#source);
    } catch (error) {
      throw invalidArgument(`clusterFile: ${(error as Error).message}`);
    }
    const exposure = describeExposure(this.#source);
    if (exposure !== undefined && !warnedPaths.has(this.#source)) {
      warnedPaths.add(this.#source);
      warn(exposure);
    }
  }

  /** The file's path, unless it cannot be read again, as a pipe cannot. */
  get path(): string | undefined {
    const source = this.#source;
    return !isFileContents(source) && statSync(source, { throwIfNoEntry: false })?.isFile() ? source : undefined;
  }

  get endpoints(): readonly string[] {
    return this.#read().members.map(({ clientUrl }) => clientUrl);
  }

  get tls(): TlsOptions {
    return clusterTls(this.#read());
  }

  /** Adds the endpoints that are listed later, until the client is closed. */
  addEndpointsTo(balancer: Balancer, clock: Clock): void {
    startPolling(clock, balancer, pollMs, async () => {
      for (const endpoint of this.endpoints) balancer.add(endpoint);
      return true;
    });
  }

  #read(): ClusterFile {
    try {
      this.#file = readClusterFile(this.#source);
    } catch {
      // The file may be in the middle of a copy. The last contents stay in use.
    }
    return this.#file;
  }
}
