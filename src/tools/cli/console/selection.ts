/** Selects the member that serves the page's requests: one that is ready or, without a quorum, any that runs. */
import { type Connections, type MemberResponse, parseBody } from './connections.ts';

interface MemberList {
  readonly members: readonly { readonly id: string; readonly client_urls?: readonly string[] }[];
}

const healthCheckMsMax = 1_500;
/** While the page sends requests, the selected member is checked this often. */
export const checkIntervalMs = 1_000;

export class MemberSelection {
  readonly #connections: Connections;
  readonly #configured: readonly string[];
  /** The members' IDs in hexadecimal, by the origins that they advertise. */
  #advertised: ReadonlyMap<string, { readonly id: string; readonly endpoint: string }> = new Map();
  #endpoint: string;
  #left = new AbortController();
  #checking: Promise<void> | undefined;
  #checkedAtMs = Number.NEGATIVE_INFINITY;

  constructor(connections: Connections, endpoints: readonly string[]) {
    this.#connections = connections;
    this.#configured = endpoints;
    this.#endpoint = endpoints[0] as string;
  }

  /** `left` aborts when another member is selected. */
  current(): { readonly endpoint: string; readonly left: AbortSignal } {
    if (performance.now() - this.#checkedAtMs >= checkIntervalMs) void this.check();
    return { endpoint: this.#endpoint, left: this.#left.signal };
  }

  /** Undefined unless a member advertises this origin. */
  endpointOf(origin: string): string | undefined {
    return this.#advertised.get(origin)?.endpoint;
  }

  /** Call with each response that lists the members. */
  learn(response: MemberResponse): void {
    const { members } = parseBody<MemberList>(response);
    if (members === undefined) return;
    this.#advertised = new Map(
      members.flatMap(({ id, client_urls = [] }) =>
        client_urls
          .filter((url) => /^https?:/.test(url) && URL.canParse(url))
          .map((url) => [new URL(url).origin, { id: BigInt(id).toString(16), endpoint: url }] as const),
      ),
    );
  }

  /** Keeps the selected member unless another is in a better state. It never rejects. */
  check(): Promise<void> {
    this.#checking ??= this.#findBest().then((endpoint = this.#endpoint) => {
      [this.#checking, this.#checkedAtMs] = [undefined, performance.now()];
      if (endpoint === this.#endpoint) return;
      const left = this.#left;
      [this.#endpoint, this.#left] = [endpoint, new AbortController()];
      left.abort();
    });
    return this.#checking;
  }

  async #findBest(): Promise<string | undefined> {
    this.#connections.refresh();
    const all = new Set([...this.#configured, ...this.#advertised.values().map(({ endpoint }) => endpoint)]);
    all.delete(this.#endpoint);
    for (const path of ['/readyz', '/livez']) {
      for (const endpoints of [[this.#endpoint], [...all]]) {
        const found = await Promise.any(endpoints.map((each) => this.#checkHealth(each, path))).catch(() => undefined);
        if (found !== undefined) return found;
      }
    }
    return undefined;
  }

  /** Rejects unless the member passes the check at `path`. */
  async #checkHealth(endpoint: string, path: string): Promise<string> {
    const signal = AbortSignal.timeout(healthCheckMsMax);
    const get = (each: string): Promise<MemberResponse> =>
      this.#connections.send(endpoint, { method: 'GET', path: each, signal });
    if ((await get(path)).status !== 200) throw new Error(`${endpoint} fails ${path}`);
    if (this.#configured.includes(endpoint)) return endpoint;
    // From this machine, an advertised address such as localhost:2379 may lead to another cluster.
    const id = parseBody<Record<'raft.status', { readonly id: string }>>(await get('/debug/vars'))['raft.status']?.id;
    if (!this.#advertised.values().some((each) => each.id === id)) throw new Error(`${endpoint} is not a member`);
    return endpoint;
  }
}
