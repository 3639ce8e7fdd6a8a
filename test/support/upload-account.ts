import { type UploadAccount, UploadBudget } from '../../src/base/upload-budget.ts';

/**
 * An account for a connection that a test creates without a `ClientListener`. Each limit of its budget is `bytesMax`.
 */
export function createUploadAccount(bytesMax = 2 ** 30): UploadAccount {
  return new UploadBudget({
    perConnectionBytesMax: bytesMax,
    reservedBytesMax: bytesMax,
    unreservedBytesMax: bytesMax,
  }).account();
}
