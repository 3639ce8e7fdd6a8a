/** Tells the application whether the cluster serves this client, as far as the client's own requests show. */
import type { LeaseError } from '../errors.ts';
import type { ListenOptions } from '../listen-options.ts';

/** A member has served the client for the first time, or again after it was disconnected. */
export class ConnectedEvent extends Event {
  readonly endpoint: string;

  /** @internal */
  constructor(endpoint: string) {
    super('connected');
    this.endpoint = endpoint;
  }
}

/** No member is reachable, or none has a leader. The client keeps trying. */
export class DisconnectedEvent extends Event {
  /** Names the last failure of each endpoint. */
  readonly error: LeaseError;

  /** @internal */
  constructor(error: LeaseError) {
    super('disconnected');
    this.error = error;
  }
}

/**
 * The state of a client's connection to the cluster. Moving to another member does not change it. It says nothing about
 * leases and locks, which have their own `signal`.
 * @example
 * client.connection.addEventListener('disconnected', ({ error }) => log.warn(error.message));
 * client.connection.addEventListener('connected', ({ endpoint }) => log.info(`connected to ${endpoint}`));
 */
export class Connection extends EventTarget {
  #state: Connection['state'] = 'connecting';

  /** The result of the latest requests. A client without calls, leases or watches does not notice an outage. */
  get state(): 'connecting' | 'connected' | 'disconnected' {
    return this.#state;
  }

  /** @internal Listeners run later, so that they may call the client. */
  change(event: ConnectedEvent | DisconnectedEvent): void {
    this.#state = event instanceof ConnectedEvent ? 'connected' : 'disconnected';
    void Promise.resolve().then(() => this.dispatchEvent(event));
  }

  override addEventListener(
    type: 'connected',
    listener: (event: ConnectedEvent) => void,
    options?: ListenOptions,
  ): void;
  override addEventListener(
    type: 'disconnected',
    listener: (event: DisconnectedEvent) => void,
    options?: ListenOptions,
  ): void;
  override addEventListener(...args: Parameters<EventTarget['addEventListener']>): void;
  override addEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.addEventListener(type, listener as (event: Event) => void, options);
  }

  override removeEventListener(type: 'connected', listener: (event: ConnectedEvent) => void): void;
  override removeEventListener(type: 'disconnected', listener: (event: DisconnectedEvent) => void): void;
  override removeEventListener(...args: Parameters<EventTarget['removeEventListener']>): void;
  override removeEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.removeEventListener(type, listener as (event: Event) => void, options);
  }
}
