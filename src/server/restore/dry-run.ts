/** `leasehold restore --dry-run` loads the member it wrote, and reports what the real run and the start need. */

import { availableMemory } from '../../platform/memory.ts';
import { bootMember } from '../../storage/boot.ts';
import { checkFitsInMemory } from '../bootstrap/memory-estimate.ts';
import { effectiveQuota, memoryReserve } from '../process/memory.ts';
import { RestoreError } from './error.ts';
import { describeContents, type RestoreResult } from './summary.ts';

const mebibyte = 1024 * 1024;
/** The memory of a member with an empty state, and the time that its process takes to start. */
const processBytes = 100 * mebibyte;
const processStartMs = 1_000;
/** Clients renew after a third of the TTL, so this share of it is left at worst. */
const remainingTtlRatio = 2 / 3;

export async function reportDryRun(restored: RestoreResult): Promise<string> {
  const { options, source, sourcePath, paths } = restored;
  const { config } = options;
  const convertMs = performance.now();
  const availableBytes = availableMemory();
  const notices: string[] = [];
  const { machine, needsSnapshot, storage } = await bootMember(paths, {
    notice: (line) => void notices.push(line),
    checkMemory: checkFitsInMemory,
  });
  const startMs = performance.now() - convertMs + processStartMs + 2 * config.electionMs;
  await storage.close();
  if (needsSnapshot) {
    throw new RestoreError(
      `${sourcePath} is inconsistent (${notices.join('; ')}); try another member, or compact it first`,
    );
  }
  const { sizeBytes, liveBytes } = machine;
  const quotaBytes = effectiveQuota(config.quotaBytes);
  const outageMs = convertMs + startMs;
  const shortLeases = [...source.contents.leases()].filter(({ grantedMs }) => remainingTtlRatio * grantedMs < outageMs);
  const quotaNote = liveBytes < quotaBytes ? '' : ', which is too small';
  const steps = `${formatMs(convertMs)} to convert, ${formatMs(startMs)} to start`;
  const lines = [
    `${describeContents(restored)} can be restored from ${sourcePath}`,
    `  source      ${source.description}`,
    ...(config.warnings.length === 0 ? ['all are supported'] : config.warnings).map((text) => `  flags       ${text}`),
    `  size        ${formatBytes(liveBytes)} of live data and ${formatBytes(sizeBytes - liveBytes)} of history`,
    `  quota       ${Number.isFinite(quotaBytes) ? formatBytes(quotaBytes) : 'none'}${quotaNote}`,
    `  memory      about ${formatBytes(sizeBytes + processBytes + memoryReserve())} needed, ${formatBytes(availableBytes)} available`,
    `  outage      about ${formatMs(outageMs)} after the old members have exited: ${steps}`,
    `  leases      ${shortLeases.length} with a TTL below ${formatMs(outageMs / remainingTtlRatio)}, whose holders may give up`,
    'This was a dry run, and nothing was kept.',
  ];
  return `${lines.join('\n')}\n`;
}

function formatBytes(bytes: number): string {
  return `${(bytes / mebibyte).toFixed(1)} MiB`;
}

function formatMs(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}
