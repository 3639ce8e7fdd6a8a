/**
 * etcd's feature gates: `--feature-gates=A=true,B=false`, and the switches of etcd 3.4 to 3.6 that became gates. None
 * has an effect. A value that differs from leasehold's behavior causes a warning.
 */
import { parseBool } from '../../../base/argv.ts';
import { ConfigError } from '../error.ts';
import { ignored, type MemberFlag } from './definition.ts';

interface Gate {
  readonly name: string;
  /** Name of the switch that became this gate. */
  readonly flag?: string;
  /** Values that cause no warning. */
  readonly harmless: readonly boolean[];
  /** Why any other value has no effect; by default, that the feature is always enabled. */
  readonly text?: string;
}

const alwaysEnabled = 'always enabled';

const gates: readonly Gate[] = [
  { name: 'InitialCorruptCheck', flag: 'experimental-initial-corrupt-check', harmless: [true, false] },
  { name: 'CompactHashCheck', flag: 'experimental-compact-hash-check-enabled', harmless: [true, false] },
  { name: 'LeaseCheckpoint', flag: 'experimental-enable-lease-checkpoint', harmless: [true] },
  { name: 'LeaseCheckpointPersist', flag: 'experimental-enable-lease-checkpoint-persist', harmless: [true] },
  { name: 'FastLeaseKeepAlive', harmless: [true] },
  { name: 'PriorityRequest', harmless: [true, false] },
  {
    name: 'TxnModeWriteWithSharedBuffer',
    flag: 'experimental-txn-mode-write-with-shared-buffer',
    harmless: [true],
    text: 'leasehold uses a different storage engine',
  },
  {
    name: 'StopGRPCServiceOnDefrag',
    flag: 'experimental-stop-grpc-service-on-defrag',
    harmless: [false],
    text: 'a member keeps serving during defragmentation',
  },
  { name: 'SetMemberLocalAddr', harmless: [false], text: 'the system chooses the source address of peer connections' },
  { name: 'AllAlpha', harmless: [false], text: 'name each gate separately' },
  { name: 'AllBeta', harmless: [false], text: 'name each gate separately' },
];

export const gateFlags: readonly MemberFlag[] = gates.flatMap(({ flag, harmless, text = alwaysEnabled }) =>
  flag === undefined ? [] : ignored(text, flag, { kind: 'switch', harmless: harmless.map(String) }),
);

/** Returns warnings for a list of gates. Throws for a list that etcd rejects too. */
export function gateWarnings(source: string, list: readonly string[]): readonly string[] {
  return list.flatMap((part) => {
    const [name = '', value] = part.split('=').map((each) => each.trim());
    const on = value === undefined ? undefined : parseBool(value);
    if (on === undefined) {
      throw new ConfigError('feature-gates', `${JSON.stringify(part)} is not Name=true or Name=false`);
    }
    const gate = gates.find((each) => each.name === name);
    if (gate === undefined) return [`${source}: ignoring unknown feature gate ${name}`];
    return gate.harmless.includes(on) ? [] : [`${source}: ${part} has no effect: ${gate.text ?? alwaysEnabled}`];
  });
}
