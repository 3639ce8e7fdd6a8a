/** Runs to completion what the server does in steps. */
import { runToCompletion } from '../../../../src/base/steps.ts';
import type { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendRecord } from '../../../../src/core/store/backend.ts';
import { unpackCommandsInSteps } from '../../../../src/core/store/commands/codec.ts';
import type { OriginatedCommand, Txn } from '../../../../src/core/store/commands/command.ts';
import type { TxnResult } from '../../../../src/core/store/commands/outcome.ts';
import type { Rejection } from '../../../../src/core/store/mvcc/kv-store.ts';
import type { BackendMeta } from '../../../../src/core/store/records/meta-record.ts';
import { BackendCorruption, BackendVerifier } from '../../../../src/core/store/records/verifier.ts';

export function unpackCommands(payload: Uint8Array): OriginatedCommand[] {
  return runToCompletion(unpackCommandsInSteps(payload));
}

export function readTxn(machine: StateMachine, txn: Txn): TxnResult | Rejection {
  const read = machine.openTxn(txn);
  while (read.result === undefined) read.step();
  return read.result.value;
}

/** Verifies a complete set of records, given in key order. */
export function verifyRecords(records: Iterable<BackendRecord>): BackendMeta | BackendCorruption {
  const verifier = new BackendVerifier();
  for (const record of records) {
    const result = verifier.read(record);
    if (result instanceof BackendCorruption) return result;
  }
  return verifier.finish();
}
