import { onTestFinished, vi } from 'vitest';

/** For the rest of the test, modules that are imported from now on see `platform` as the operating system. */
export function simulatePlatform(platform: NodeJS.Platform) {
  const real = process.platform;
  Object.defineProperty(process, 'platform', { value: platform });
  vi.resetModules();
  onTestFinished(() => void Object.defineProperty(process, 'platform', { value: real }));
}
