import { expect, test } from 'vitest';
import { high32, int64From, low32, uint64From } from '../../../src/base/binary/int64.ts';

const edges = [0n, 1n, 2n ** 31n, 2n ** 32n, 2n ** 53n, 2n ** 63n, 2n ** 64n, 0x0123_4567_89ab_cdefn];
const values = edges.flatMap((edge) => [edge, edge - 1n, -edge, -edge - 1n]);

test('conversions match those of a DataView', () => {
  const view = new DataView(new ArrayBuffer(8));
  for (const value of values) {
    view.setBigInt64(0, value, true);
    const [hi, lo] = [view.getInt32(4, true), view.getInt32(0, true)];
    expect([high32(value), low32(value)]).toEqual([hi, lo]);
    expect(int64From(hi, lo)).toBe(BigInt.asIntN(64, value));
    expect(uint64From(hi >>> 0, lo >>> 0)).toBe(BigInt.asUintN(64, value));
  }
});
