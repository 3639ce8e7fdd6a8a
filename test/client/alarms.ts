/** Raises and disarms alarms, and captures the warnings that they cause. */
import { onTestFinished, vi } from 'vitest';
import type { Client } from '../../src/client/client.ts';
import { getHeader } from '../../src/client/wire/codec.ts';
import { AlarmAction, AlarmType } from '../../src/proto/generated/enums.ts';

export async function setAlarm(
  { clientContext: { calls } }: Client,
  type: 'NOSPACE' | 'CORRUPT',
  action: 'ACTIVATE' | 'DEACTIVATE',
): Promise<void> {
  const { memberId } = getHeader(await calls.call('status', {}, { kind: 'read' }));
  const request = { action: AlarmAction[action], memberID: memberId, alarm: AlarmType[type] };
  await calls.call('alarm', request, { kind: 'repeatable' });
}

/** Returns the list to which the process warnings are added, until the test ends. */
export function captureWarnings(): readonly string[] {
  const warnings: string[] = [];
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void warnings.push(String(warning)));
  onTestFinished(() => spy.mockRestore());
  return warnings;
}
