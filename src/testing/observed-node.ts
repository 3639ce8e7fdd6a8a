/**
 * A `Node` that calls `onResponse` whenever it responds to a request.
 *
 * A response may settle a promise, whose callbacks must run before virtual time advances. `Driver` lets them run by
 * yielding to the event loop, which is slow. `TestMember` uses `onResponse` to find the turns
 * that sent no response and applied no log entry. After those turns, `Driver` need not yield.
 */

import type { Input } from '../core/node/input.ts';
import { Node } from '../core/node/node.ts';

export class ObservedNode extends Node {
  readonly #onResponse: () => void;

  constructor(onResponse: () => void, ...args: ConstructorParameters<typeof Node>) {
    super(...args);
    this.#onResponse = onResponse;
  }

  override enqueue(input: Input): void {
    super.enqueue('reply' in input ? this.#wrapReply(input) : input);
  }

  #wrapReply(input: Input & { readonly reply: unknown }): Input {
    const reply = input.reply as (response: unknown) => void;
    const wrappedReply = (response?: unknown): void => {
      this.#onResponse();
      reply.call(input, response);
    };
    return { ...input, reply: wrappedReply } as Input;
  }
}
