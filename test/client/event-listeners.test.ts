/** Tests the `EventTarget` methods that `Lease` and `Registration` override. */
import { expect, test, vi } from 'vitest';
import type { Client } from '../../src/client/client.ts';
import { simulated } from './simulated.ts';

const targets = {
  lease: (client: Client) => client.lease({ ttl: '10s' }),
  registration: (client: Client) => client.register('key', 'value'),
};

test.each(Object.entries(targets))('a %s does not call a capturing listener that was removed', (_name, create) =>
  simulated(async ({ client }) => {
    const target = await create(client);
    const [kept, removed] = [vi.fn(), vi.fn()];
    target.addEventListener('lost', kept, { capture: true });
    target.addEventListener('lost', removed, { capture: true });
    target.removeEventListener('lost', removed, { capture: true });
    await target.close();
    expect(kept).toHaveBeenCalledOnce();
    expect(removed).not.toHaveBeenCalled();
  }),
);
