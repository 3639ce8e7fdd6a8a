/**
 * A fuzz input is a list of records with a separator between them, so a mutation can resize a record without repairing
 * a length.
 */
const separator = Buffer.from('\xa5~\xa5', 'latin1');

export function splitRecords(input: Buffer): Buffer[] {
  const records = [];
  for (let from = 0; from <= input.length;) {
    const found = input.indexOf(separator, from);
    const to = found < 0 ? input.length : found;
    records.push(input.subarray(from, to));
    from = to + separator.length;
  }
  return records;
}

export function joinRecords(...records: readonly (Uint8Array | string)[]): Buffer {
  return Buffer.concat(records.flatMap((record) => [separator, Buffer.from(record)]).slice(1));
}
