/** How a member stops when a peer rejects its data. */
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import type { MemberConfig } from '../../../src/server/config/config.ts';
import { onDataRejected, type PeerPortHost } from '../../../src/server/network/peer-port.ts';
import type { BootResources } from '../../../src/storage/boot.ts';
import type { RejectionEvent } from '../../../src/transport/peer/handshake/rejection.ts';
import { tempDir } from '../../support/temp.ts';

test('a removed member that cannot mark its data exits with the cause and the remedy', () => {
  const dataDir = join(tempDir('leasehold-peer-port-'), 'missing');
  const host = { fatal: vi.fn<PeerPortHost['fatal']>(), onRemoved: vi.fn<PeerPortHost['onRemoved']>() };
  const rejection = { reason: 'removed', text: 'it was removed' } as RejectionEvent;
  const booted = { storage: { identity: { boot: 1 } } } as BootResources;
  onDataRejected({ dataDir } as MemberConfig, rejection, booted, host as unknown as PeerPortHost);
  expect(host.onRemoved).not.toHaveBeenCalled();
  expect(host.fatal.mock.calls.map(([error]) => error.message)).toEqual([
    `${dataDir}: cannot record that this member was removed from its cluster (ENOENT); check that it exists and is writable by this user`,
  ]);
});
