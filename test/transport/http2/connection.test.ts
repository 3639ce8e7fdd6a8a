/**
 * Tests an in-memory HTTP/2 connection frame by frame against RFC 9113: responses, stream errors, connection errors and
 * limits.
 */
import { describe, expect, test } from 'vitest';
import {
  cancelledCallsMax,
  cancelledCallsPerSecondMax,
  connectionBacklogBytesMax,
  connectionWindowBytes,
  continuationsMax,
  controlBytesMax,
  headerBlockBytesMax,
  idleFramesPerSecondMax,
  settingsPerSecondMax,
  streamWindowBytes,
  waitingMessageBytes,
} from '../../../src/base/limits.ts';
import { Prng } from '../../../src/base/prng.ts';
import { SharedLimit } from '../../../src/base/shared-limit.ts';
import { http2Frame } from '../../cluster/support/helpers.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';
import {
  data,
  emptySettings,
  endHeaders,
  endStream,
  Http2Client,
  headers,
  literals,
  padded,
  ping,
  preface,
  type RecordingHandler,
  requestBlock,
  requestFields,
  reset,
  settings,
  text,
  uint32,
  windowUpdate,
} from './client.ts';

const ok = { code: 0, text: '' };
const codes = {
  none: 0,
  protocol: 1,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refused: 7,
  compression: 9,
  enhanceYourCalm: 11,
};
const message = (length: number, fill = 7): Buffer => Buffer.alloc(length, fill);
/** Adds gRPC's length prefix. */
const framed = (bytes: Uint8Array): Buffer => Buffer.concat([Buffer.of(0), uint32(bytes.length), bytes]);
const lastCall = (client: Http2Client): RecordingHandler => {
  const call = client.calls.at(-1);
  if (call === undefined) throw new Error('no call has come');
  return call;
};

describe('the connection preface', () => {
  test('the server sends its SETTINGS and window, and acknowledges a preface split at any offset', () => {
    const opening = Buffer.concat([
      preface,
      settings([4, 100_000], [1, 4_096], [5, 16_384], [2, 0], [99, 7]),
      headers(1),
    ]);
    for (let split = 0; split <= opening.length; split++) {
      const client = new Http2Client(42);
      client.receive();
      const [ours, window] = client.takeFrames();
      expect(ours).toBe(
        `4/0 0: 00030000002a0004${uint32(streamWindowBytes).toString('hex')}0006${uint32(65_536).toString('hex')}`,
      );
      expect(window).toBe(`8/0 0: ${uint32(connectionWindowBytes - 65_535).toString('hex')}`);
      client.send(opening.subarray(0, split));
      client.send(opening.subarray(split));
      expect(client.takeFrames(), `cut at ${split}`).toEqual(['4/1 0: ']);
      expect(client.calls).toHaveLength(1);
    }
  });

  test.each<[string, Buffer, number]>([
    ['no preface', Buffer.from('GET / HTTP/1.1\r\n\r\n'), codes.protocol],
    ['a preface with a wrong end', Buffer.concat([preface.subarray(0, 23), Buffer.from('x')]), codes.protocol],
    ['a ping ahead of settings', Buffer.concat([preface, ping()]), codes.protocol],
    ['an ACK ahead of settings', Buffer.concat([preface, http2Frame(4, 1, 0)]), codes.protocol],
    [
      'a first frame of 16 MiB',
      Buffer.concat([preface, Buffer.from([255, 255, 255, 4, 0, 0, 0, 0, 0])]),
      codes.frameSize,
    ],
  ])('%s: the connection ends', (_name, bytes, code) => {
    const client = new Http2Client();
    client.send(bytes);
    expect(client.goAwayCode).toBe(code);
  });
});

describe('requests', () => {
  test('a response is HEADERS, one DATA frame and trailers, and closes the stream', () => {
    const client = Http2Client.connect();
    client.send(headers(1), data(1, Buffer.from('abc'), true));
    const call = lastCall(client);
    expect([
      call.requestBody.toString(),
      call.isHalfClosed,
      call.requestHeaders.path,
      call.requestHeaders.get('te'),
    ]).toEqual(['abc', true, '/a/b', 'trailers']);
    call.stream.sendMessage(message(3));
    call.stream.sendMessage(message(0));
    call.stream.end(ok);
    call.stream.sendMessage(message(9));
    client.receive();
    expect(client.received.map(({ type, flags }) => [type, flags])).toEqual([
      [1, endHeaders],
      [0, 0],
      [1, endHeaders | endStream],
    ]);
    expect(client.responseBody(1)).toEqual(Buffer.concat([framed(message(3)), framed(message(0))]));
    expect(client.fields).toEqual([
      '1 :status: 200',
      '1 content-type: application/grpc',
      '1 grpc-status: 0',
      '1 grpc-message: ',
    ]);
    expect([client.connection.streams.count, client.connection.streams.bufferedBytes, client.idleCount]).toEqual([
      0, 0, 1,
    ]);
    expect(call.isAborted).toBe(false);
  });

  test('a Trailers-Only response and an HTTP error each take one frame', () => {
    const client = Http2Client.connect();
    client.send(headers(1, true), headers(3, true));
    client.calls[0]?.stream.end({ code: 12, text: 'no' });
    client.calls[1]?.stream.reject(415);
    client.receive();
    expect(client.received.map(({ id, flags }) => [id, flags])).toEqual([
      [1, 5],
      [3, 5],
    ]);
    expect(client.fields.filter((field) => field.includes('status'))).toEqual([
      '1 :status: 200',
      '1 grpc-status: 12',
      '3 :status: 415',
    ]);
  });

  test('a response that ends before its request is followed by one RST_STREAM with NO_ERROR', () => {
    const client = Http2Client.connect();
    client.send(headers(1), data(1, Buffer.from('a')));
    lastCall(client).stream.end(ok);
    client.receive();
    expect([client.lingerCount, client.connection.streams.count]).toEqual([1, 1]);
    client.send(data(1, Buffer.from('more')));
    expect(lastCall(client).requestBody.toString()).toBe('a');
    client.connection.streams.resetUnfinishedRequests();
    client.receive();
    expect(client.resets).toEqual([[1, codes.none]]);
    client.send(data(1, Buffer.from('late'), true), reset(1));
    expect([client.connection.ended, client.connection.streams.count]).toEqual([false, 0]);
  });

  test('there is no reset if the client ends its request in time', () => {
    const client = Http2Client.connect();
    client.send(headers(1));
    lastCall(client).stream.end(ok);
    client.receive();
    client.send(data(1, Buffer.alloc(0), true));
    client.connection.streams.resetUnfinishedRequests();
    client.receive();
    expect(client.resets).toEqual([]);
  });

  test('a client reset notifies the handler and releases buffered output', () => {
    const client = Http2Client.connect();
    client.send(settings([4, 0]), headers(1));
    lastCall(client).stream.sendMessage(message(1_000));
    expect(client.connection.streams.bufferedBytes).toBe(1_005 + waitingMessageBytes);
    client.send(reset(1));
    expect([
      lastCall(client).isAborted,
      client.connection.streams.bufferedBytes,
      client.connection.streams.count,
    ]).toEqual([true, 0, 0]);
    lastCall(client).stream.sendMessage(message(1));
    lastCall(client).stream.end(ok);
    client.receive();
    expect(client.connection.streams.bufferedBytes).toBe(0);
  });

  test('client trailers half-close the stream', () => {
    const client = Http2Client.connect();
    client.send(headers(1), data(1, Buffer.from('a')), headers(1, true, literals([['x', 'y']])));
    expect(lastCall(client).isHalfClosed).toBe(true);
  });

  test('a header block with padding and priority may be split at any offset', () => {
    for (let split = 0; split <= requestBlock.length; split++) {
      const client = Http2Client.connect();
      const first = Buffer.concat([
        Buffer.of(3),
        Buffer.from([0, 0, 0, 0, 7]),
        requestBlock.subarray(0, split),
        Buffer.alloc(3),
      ]);
      const half = split + Math.floor((requestBlock.length - split) / 2);
      client.send(
        http2Frame(1, padded | 0x20, 1, first),
        http2Frame(9, 0, 1, requestBlock.subarray(split, half)),
        http2Frame(9, endHeaders, 1, requestBlock.subarray(half)),
        headers(3),
      );
      expect(client.calls.map(({ requestHeaders }) => requestHeaders.path)).toEqual(['/a/b', '/a/b']);
    }
  });

  test('streams over the limit are refused until another closes', () => {
    const client = Http2Client.connect(2);
    client.send(headers(1), headers(3), headers(5));
    expect(client.resets).toEqual([[5, codes.refused]]);
    client.send(data(5, Buffer.from('x')), reset(1), headers(7));
    expect(client.calls.map(({ stream }) => stream.id)).toEqual([1, 3, 7]);
  });
});

describe('the server-wide stream limit', () => {
  test('refuses streams until one ends by response, reset or disconnect', () => {
    const limit = new SharedLimit(3);
    const [one, other] = [Http2Client.connect(100, limit), Http2Client.connect(100, limit)];
    one.send(headers(1), headers(3, true));
    other.send(headers(1), headers(3));
    expect([one.resets, other.resets]).toEqual([[], [[3, codes.refused]]]);
    lastCall(one).stream.end(ok);
    one.receive();
    other.send(headers(5), headers(7));
    one.send(reset(1), headers(5), headers(7));
    expect([one.resets, other.resets.slice(1)]).toEqual([[[7, codes.refused]], [[7, codes.refused]]]);
    one.connection.streams.abort();
    other.send(headers(9), reset(1), reset(5), reset(9));
    expect(limit.used).toBe(0);
  });

  test('a connection that leaks streams is refused, and others from its address are not', () => {
    const limit = new SharedLimit(100);
    const [heavy, light] = [Http2Client.connect(1_000, limit), Http2Client.connect(1_000, limit)];
    heavy.send(...Array.from({ length: 100 }, (_, i) => headers(2 * i + 1)));
    light.send(headers(1), headers(3));
    expect([heavy.calls.length, light.calls.length]).toEqual([80, 2]);
  });

  test('a stream counts by the decoded size of its headers', () => {
    const limit = new SharedLimit(100);
    const client = Http2Client.connect(100, limit);
    const fields = Buffer.concat([Buffer.of(0x40), text('a'), text('v'.repeat(4_000)), Buffer.alloc(14, 0xbe)]);
    client.send(headers(1, false, Buffer.concat([requestBlock, fields])));
    expect(limit.used).toBe(30);
    client.connection.streams.abort();
    expect(limit.used).toBe(0);
  });
});

describe('the connection window', () => {
  /**
   * `upload` sends up to `count` frames, each on a new stream, as far as the connection window allows. Returns how
   * many.
   */
  function uploader(autoConsume) {
    const client = Http2Client.connect(10_000);
    client.onCall = (call) => (call.autoConsume = autoConsume);
    const body = Buffer.alloc(16_384);
    let [window, id] = [connectionWindowBytes, -1];
    const upload = (count) => {
      for (let sent = 0; sent < count; sent++) {
        client.receive();
        for (const frame of client.received.splice(0)) {
          if (frame.type === 8 && frame.id === 0) window += frame.payload.readUInt32BE(0);
        }
        if (window < body.length) return sent;
        id += 2;
        client.send(headers(id), data(id, body));
        window -= body.length;
      }
      return count;
    };
    return { client, upload };
  }

  test('paused streams stall other uploads only beyond 32 MiB, and until they are gone', () => {
    const { client, upload } = uploader(false);
    expect(upload(2_048)).toBe(2_048);
    expect(upload(1_000)).toBeLessThanOrEqual(256);
    client.send(...client.calls.map(({ stream }) => reset(stream.id)));
    expect(upload(300)).toBe(300);
  });

  test('is not refilled while too many bytes wait for admission', () => {
    const { client, upload } = uploader(true);
    client.connection.streams.receiveWindows.addBacklog(connectionBacklogBytesMax);
    expect(upload(300)).toBe(256);
    client.connection.streams.receiveWindows.addBacklog(-1);
    expect(upload(300)).toBe(300);
  });
});

describe('stream errors', () => {
  const withOpenStream = (): Http2Client => {
    const client = Http2Client.connect();
    client.send(headers(1));
    return client;
  };
  const cases: [string, Buffer[], number, number][] = [
    ['a malformed request', [headers(3, false, literals(requestFields.slice(1)))], 3, codes.protocol],
    [
      'a list of fields too long',
      [
        headers(
          3,
          false,
          Buffer.concat([requestBlock, Buffer.of(0x40), text('a'), text('v'.repeat(4_000)), Buffer.alloc(40, 0xbe)]),
        ),
      ],
      3,
      codes.enhanceYourCalm,
    ],
    ['DATA after END_STREAM', [data(1, Buffer.alloc(1), true), data(1, Buffer.alloc(1))], 1, codes.streamClosed],
    ['HEADERS after END_STREAM', [data(1, Buffer.alloc(1), true), headers(1, true)], 1, codes.streamClosed],
    ['HEADERS that do not end', [headers(1)], 1, codes.protocol],
    ['trailers with a path', [headers(1, true)], 1, codes.protocol],
    ['trailers with capitals', [headers(1, true, literals([['A', 'b']]))], 1, codes.protocol],
    ['WINDOW_UPDATE of 0', [windowUpdate(1, 0)], 1, codes.protocol],
    ['a window beyond 2^31', [windowUpdate(1, 2 ** 31 - 1)], 1, codes.flowControl],
    [
      'a body longer than content-length',
      [headers(3, false, literals([...requestFields, ['content-length', '2']])), data(3, Buffer.alloc(3))],
      3,
      codes.protocol,
    ],
    [
      'a body shorter than content-length',
      [headers(3, false, literals([...requestFields, ['content-length', '2']])), data(3, Buffer.alloc(1), true)],
      3,
      codes.protocol,
    ],
    [
      'no body despite content-length',
      [headers(3, true, literals([...requestFields, ['content-length', '2']]))],
      3,
      codes.protocol,
    ],
  ];
  test.each(cases)('%s', (_name, frames, id, code) => {
    const client = withOpenStream();
    client.send(...frames);
    expect(client.resets).toEqual([[id, code]]);
    expect(client.connection.ended).toBe(false);
    client.send(headers(5), ping());
    expect([lastCall(client).stream.id, client.received.at(-1)?.type]).toEqual([5, 6]);
  });
});

describe('connection errors', () => {
  const cases: [string, Buffer[], number][] = [
    ['DATA on stream 0', [data(0, Buffer.alloc(1))], codes.protocol],
    ['DATA on an idle stream', [data(5, Buffer.alloc(1))], codes.protocol],
    ['DATA on an even stream id', [data(2, Buffer.alloc(1))], codes.protocol],
    ['padding longer than DATA', [http2Frame(0, padded, 1, Buffer.from([3, 0, 0]))], codes.protocol],
    ['PADDED without a pad length', [http2Frame(0, padded, 1)], codes.protocol],
    ['HEADERS on stream 0', [headers(0)], codes.protocol],
    ['HEADERS on an even stream id', [headers(2)], codes.protocol],
    ['a stream id used again', [reset(1), headers(1)], codes.protocol],
    [
      'HEADERS too short for their padding',
      [http2Frame(1, padded | endHeaders, 3, Buffer.from([9, 0]))],
      codes.protocol,
    ],
    ['HEADERS too short for their priority', [http2Frame(1, 0x20 | endHeaders, 3, Buffer.alloc(4))], codes.protocol],
    ['a block that cannot be read', [headers(3, false, Buffer.from('ffffffffffff7f', 'hex'))], codes.compression],
    ['an interrupted header block', [http2Frame(1, 0, 3, requestBlock), ping()], codes.protocol],
    ['a block of another stream', [http2Frame(1, 0, 3, requestBlock), http2Frame(9, endHeaders, 5)], codes.protocol],
    ['CONTINUATION without HEADERS', [http2Frame(9, endHeaders, 1)], codes.protocol],
    ['CONTINUATION of a whole block', [headers(3), http2Frame(9, endHeaders, 3)], codes.protocol],
    ['RST_STREAM of an idle stream', [reset(7)], codes.protocol],
    ['RST_STREAM of stream 0', [reset(0)], codes.protocol],
    ['RST_STREAM of 3 bytes', [http2Frame(3, 0, 1, Buffer.alloc(3))], codes.frameSize],
    ['WINDOW_UPDATE of an idle stream', [windowUpdate(7, 1)], codes.protocol],
    ['WINDOW_UPDATE of 0', [windowUpdate(0, 0)], codes.protocol],
    ['WINDOW_UPDATE of 5 bytes', [http2Frame(8, 0, 0, Buffer.alloc(5))], codes.frameSize],
    ['a connection window beyond 2^31', [windowUpdate(0, 2 ** 31 - 1)], codes.flowControl],
    ['SETTINGS on a stream', [http2Frame(4, 0, 1)], codes.protocol],
    ['SETTINGS of 5 bytes', [http2Frame(4, 0, 0, Buffer.alloc(5))], codes.frameSize],
    ['a SETTINGS ACK with a payload', [http2Frame(4, 1, 0, Buffer.alloc(6))], codes.frameSize],
    ['ENABLE_PUSH of 2', [settings([2, 2])], codes.protocol],
    ['an initial window beyond 2^31', [settings([4, 2 ** 31])], codes.flowControl],
    [
      'an initial window that is too much for a stream',
      [windowUpdate(1, 2 ** 31 - 70_000), settings([4, 2 ** 31 - 1])],
      codes.flowControl,
    ],
    ['frames of 1 byte at most', [settings([5, 1])], codes.protocol],
    ['frames of 16 MiB', [settings([5, 2 ** 24])], codes.protocol],
    ['PING on a stream', [http2Frame(6, 0, 1, Buffer.alloc(8))], codes.protocol],
    ['PING of 7 bytes', [http2Frame(6, 0, 0, Buffer.alloc(7))], codes.frameSize],
    ['GOAWAY on a stream', [http2Frame(7, 0, 1, Buffer.alloc(8))], codes.protocol],
    ['GOAWAY of 7 bytes', [http2Frame(7, 0, 0, Buffer.alloc(7))], codes.frameSize],
    ['PUSH_PROMISE', [http2Frame(5, 4, 1, Buffer.alloc(5))], codes.protocol],
    ['PRIORITY of 4 bytes', [http2Frame(2, 0, 1, Buffer.alloc(4))], codes.frameSize],
    ['PRIORITY of 6 bytes, of an idle stream', [http2Frame(2, 0, 7, Buffer.alloc(6))], codes.frameSize],
    ['PRIORITY of stream 0', [http2Frame(2, 0, 0, Buffer.alloc(5))], codes.protocol],
    ['PRIORITY that depends on its own stream', [http2Frame(2, 0, 1, Buffer.of(0, 0, 0, 1, 9))], codes.protocol],
    ['HEADERS that depend on their own stream', [http2Frame(1, 0x24, 3, Buffer.of(0x80, 0, 0, 3, 9))], codes.protocol],
    ['a request with a lower stream id', [headers(5, true), headers(3, true)], codes.protocol],
    ['trailers after the client reset the stream', [reset(1), headers(1, true, Buffer.of())], codes.streamClosed],
    ['a frame of 16385 bytes', [data(1, Buffer.alloc(16_385))], codes.frameSize],
  ];
  test.each(cases)('%s', (_name, frames, code) => {
    const client = Http2Client.connect();
    client.send(headers(1), ping());
    const call = lastCall(client);
    client.send(...frames, ping('unheard!'));
    expect(client.goAwayCode).toBe(code);
    expect([call.isAborted, client.connection.streams.count, client.connection.streams.bufferedBytes]).toEqual([
      true,
      0,
      0,
    ]);
    expect(client.takeFrames().join('\n')).not.toContain(Buffer.from('unheard!').toString('hex'));
    client.send(headers(9));
    expect(client.takeFrames()).toEqual([]);
  });

  test('unknown frames and settings are ignored', () => {
    const client = Http2Client.connect();
    client.send(
      http2Frame(77, 255, 1, Buffer.alloc(9)),
      http2Frame(7, 0, 0, Buffer.alloc(20)),
      settings([77, 7]),
      headers(1),
    );
    expect([client.calls.length, client.connection.ended]).toEqual([1, false]);
  });
});

describe('flow control', () => {
  test('output respects both windows, in whatever order they open', { tags: ['slow'] }, () => {
    const random = new Prng(20_261_125, 'windows');
    for (let round = 0; round < 60; round++) {
      const client = Http2Client.connect();
      const first = random.below(40_000);
      client.send(settings([4, first]));
      const sent = [1, 3, 5, 7].map((id) => {
        client.send(headers(id, true));
        const messages = Array.from({ length: random.below(6) }, () => message(random.below(30_000), id));
        for (const each of messages) {
          if (random.chance(0.5)) lastCall(client).stream.sendMessage(each);
          else lastCall(client).stream.sendRaw(framed(each));
        }
        lastCall(client).stream.end(ok);
        return { id, bytes: Buffer.concat(messages.map(framed)), window: first, used: 0 };
      });
      for (const each of sent) each.used = client.responseBody(each.id).length;
      let all = 65_535;
      let window = first;
      for (let step = 0; step < 400 && client.connection.streams.count > 0; step++) {
        const increment = 1 + random.below(random.chance(0.2) ? 30_000 : 500);
        const which = random.pick(sent);
        if (random.chance(0.3)) {
          client.send(windowUpdate(0, increment));
          all += increment;
        } else if (random.chance(0.1)) {
          const other = random.below(40_000);
          client.send(settings([4, other]));
          for (const each of sent) each.window += other - window;
          window = other;
        } else {
          client.send(windowUpdate(which.id, increment));
          which.window += increment;
        }
        const used = sent.map(({ id }) => client.responseBody(id).length);
        expect(
          used.reduce((sum, length) => sum + length, 0),
          `round ${round}`,
        ).toBeLessThanOrEqual(all);
        // Bytes sent before SETTINGS shrank the window may exceed it.
        for (const [i, each] of sent.entries()) {
          if (used[i] !== each.used) expect(used[i], `round ${round}`).toBeLessThanOrEqual(each.window);
          each.used = used[i] as number;
        }
      }
      client.send(windowUpdate(0, 10_000_000), settings([4, 1_000_000]));
      for (const { id, bytes } of sent) expect(client.responseBody(id).equals(bytes), `round ${round}`).toBe(true);
      expect([client.connection.streams.count, client.connection.streams.bufferedBytes]).toEqual([0, 0]);
      expect(client.received.filter(({ type, payload }) => type === 0 && payload.length > 16_384)).toEqual([]);
    }
  });

  test('an exhausted window blocks DATA but not a status', () => {
    const client = Http2Client.connect();
    client.send(settings([4, 2_000_000]), headers(1, true), headers(3, true), headers(5, true));
    client.calls[0]?.stream.sendMessage(message(100_000));
    client.receive();
    expect(client.responseBody(1)).toHaveLength(65_535);
    client.calls[1]?.stream.end({ code: 5, text: '' });
    client.calls[2]?.stream.sendMessage(message(1));
    client.receive();
    expect(client.fields).toContain('3 grpc-status: 5');
    expect(client.responseBody(5)).toHaveLength(0);
    client.send(windowUpdate(0, 100_000));
    expect([client.responseBody(1).length, client.responseBody(5).length]).toEqual([100_005, 6]);
  });

  test('large responses are interleaved', () => {
    const client = Http2Client.connect();
    client.send(settings([4, 2_000_000]), windowUpdate(0, 10_000_000), headers(1, true), headers(3, true));
    for (const { stream } of client.calls) stream.sendMessage(message(500_000));
    client.receive();
    const order = client.received.filter(({ type }) => type === 0).map(({ id }) => id);
    expect(order.slice(0, 8)).toEqual([1, 1, 1, 1, 3, 3, 3, 3]);
    expect([client.responseBody(1).length, client.responseBody(3).length]).toEqual([500_005, 500_005]);
  });

  test('the handler is notified once at the drain threshold', () => {
    const client = Http2Client.connect();
    client.send(settings([4, 10_000]), headers(1));
    const call = lastCall(client);
    call.stream.sendMessage(message(20_000));
    call.stream.setDrainThreshold(5_000);
    client.receive();
    expect([call.stream.unsentBytes, call.drainCount]).toEqual([10_005, 0]);
    client.send(windowUpdate(1, 6_000));
    expect([call.stream.unsentBytes, call.drainCount]).toEqual([4_005, 1]);
    client.send(windowUpdate(1, 6_000));
    expect(call.drainCount).toBe(1);
  });

  test('the stream window is credited only for consumed bytes', () => {
    const client = Http2Client.connect();
    client.send(headers(1), headers(3));
    const [call, other] = client.calls as [RecordingHandler, RecordingHandler];
    call.autoConsume = false;
    const frame = data(1, Buffer.alloc(16_384));
    for (let sent = 0; sent < streamWindowBytes; sent += 16_384) client.send(frame);
    expect(client.takeFrames()).toEqual([]);
    call.stream.consume(streamWindowBytes / 2);
    client.receive();
    expect(client.takeFrames()).toEqual([`8/0 1: ${uint32(streamWindowBytes / 2).toString('hex')}`]);
    for (let sent = 0; sent < streamWindowBytes / 2; sent += 16_384) client.send(frame);
    client.send(data(1, Buffer.alloc(1)));
    expect(client.resets).toEqual([[1, codes.flowControl]]);
    expect(other.isAborted).toBe(false);
  });

  test('the connection window is credited for closed streams and padding', () => {
    const client = Http2Client.connect();
    for (let id = 1; id < 400; id += 2) {
      client.send(headers(id));
      lastCall(client).autoConsume = id % 4 === 1;
      for (let left = 15; left > 0; left--) {
        client.send(http2Frame(0, padded, id, Buffer.concat([Buffer.of(255), Buffer.alloc(16_383)])));
      }
      client.send(reset(id), data(id, Buffer.alloc(1_000)));
      expect(client.connection.ended, `stream ${id}`).toBe(false);
    }
  });

  test('exceeding the connection window is a connection error', () => {
    const client = Http2Client.connect();
    client.connection.streams.receiveWindows.addBacklog(connectionBacklogBytesMax);
    for (let id = 1; !client.connection.ended; id += 2) {
      expect(id).toBeLessThan(40);
      client.send(headers(id));
      lastCall(client).autoConsume = false;
      for (let left = 16; left > 0; left--) client.send(data(id, Buffer.alloc(16_384)));
    }
    expect(client.goAwayCode).toBe(codes.flowControl);
  });
});

describe('PING and GOAWAY', () => {
  test('a PING is acknowledged ahead of responses', () => {
    const client = Http2Client.connect();
    client.send(headers(1));
    lastCall(client).stream.sendMessage(message(1));
    client.send(ping('12345678'));
    expect(client.takeFrames()[0]).toBe(`6/1 0: ${Buffer.from('12345678').toString('hex')}`);
  });

  test('a server PING stays outstanding until it is acknowledged', () => {
    const client = Http2Client.connect();
    client.connection.ping();
    client.receive();
    const serverPing = client.received[0]?.payload ?? Buffer.alloc(0);
    expect(client.connection.isPingOutstanding).toBe(true);
    client.send(http2Frame(6, 1, 0, serverPing));
    expect(client.connection.isPingOutstanding).toBe(false);
  });

  test('graceful shutdown serves in-flight streams, refuses later ones, and then closes', () => {
    const client = Http2Client.connect();
    client.send(headers(1));
    client.connection.shutdown();
    client.connection.shutdown();
    client.receive();
    const [first, serverPing] = client.received.splice(0);
    expect([first?.type, first?.payload.readUInt32BE(0), client.received.length]).toEqual([7, 2 ** 31 - 1, 0]);
    client.send(headers(3));
    client.send(http2Frame(6, 1, 0, serverPing?.payload));
    expect(client.takeFrames()).toEqual(['7/0 0: 0000000300000000']);
    client.send(headers(5), data(5, Buffer.alloc(1)), headers(7, true));
    expect(client.resets).toEqual([
      [5, codes.refused],
      [7, codes.refused],
    ]);
    expect(client.calls.map(({ stream }) => stream.id)).toEqual([1, 3]);
    client.send(data(1, Buffer.alloc(0), true), data(3, Buffer.alloc(0), true));
    for (const { stream } of client.calls) {
      expect(client.connection.ended).toBe(false);
      stream.sendMessage(message(2));
      stream.end(ok);
      client.receive();
    }
    expect([client.connection.ended, client.responseBody(3).length]).toEqual([true, 7]);
    expect(client.fields.filter((field) => field.includes('grpc-status'))).toEqual([
      '1 grpc-status: 0',
      '3 grpc-status: 0',
    ]);
  });

  test('graceful shutdown closes an idle connection', () => {
    const client = Http2Client.connect();
    client.connection.shutdown();
    client.receive();
    client.send(http2Frame(6, 1, 0, client.received[1]?.payload));
    expect([client.goAwayCode, client.connection.ended]).toEqual([codes.none, true]);
  });

  test('graceful shutdown sends a pending reset before the final GOAWAY', () => {
    const client = Http2Client.connect();
    client.connection.shutdown();
    client.receive();
    client.send(headers(1));
    // The acknowledgement is read before the reset is written, as when it arrives in the next TLS record.
    client.calls[0]?.stream.reset(codes.refused);
    client.send(http2Frame(6, 1, 0, client.received.splice(0)[1]?.payload));
    expect(client.takeFrames()).toEqual(['3/0 1: 00000007', '7/0 0: 0000000100000000']);
    expect(client.connection.ended).toBe(true);
  });
});

describe('limits', () => {
  const expectFloodError = (client: Http2Client): void => expect(client.goAwayCode).toBe(codes.enhanceYourCalm);

  test.each<[string, Buffer]>([
    ['PING', ping()],
    ['ACKs of PING', ping('alive ? ', 1)],
    ['ACKs of SETTINGS', http2Frame(4, 1, 0)],
    ['empty DATA', data(1, Buffer.alloc(0))],
    ['padding alone', http2Frame(0, padded, 1, Buffer.from([1, 0]))],
    ['WINDOW_UPDATE', windowUpdate(0, 1)],
    ['WINDOW_UPDATE of a closed stream', windowUpdate(3, 1)],
    ['DATA on a closed stream', data(3, Buffer.alloc(1))],
    ['RST_STREAM of a closed stream', reset(3)],
    ['PRIORITY', http2Frame(2, 0, 1, Buffer.alloc(5))],
    ['unknown frames', http2Frame(99, 0, 1)],
  ])('a flood of %s ends the connection', (_name, frame) => {
    const flood = (perSecond: number, sendsData: boolean): Http2Client => {
      const client = Http2Client.connect();
      client.send(headers(1), headers(3), reset(3));
      for (let sent = 0; sent < 3 * perSecond && !client.connection.ended; sent += 100) {
        client.send(...new Array<Buffer>(100).fill(frame));
        if (sendsData && sent % 5_000 === 0) client.send(data(1, Buffer.of(1)));
        if (sent % perSecond === 0) client.nowMs += 1_000;
        if (client.received.length > 1_000 && !client.connection.ended) client.received.length = 0;
      }
      return client;
    };
    // Data resets the count, but PING acknowledgements do not.
    expectFloodError(flood(10 * idleFramesPerSecondMax, false));
    expect(flood(idleFramesPerSecondMax - 1_000, false).connection.ended).toBe(false);
    expect(flood(3 * idleFramesPerSecondMax, true).connection.ended).toBe(false);
  });

  test('a handler can reset its stream when the client is at the limit of idle frames', () => {
    const client = Http2Client.connect();
    client.send(headers(1));
    client.send(...Array.from({ length: idleFramesPerSecondMax }, () => windowUpdate(0, 1)));
    client.calls[0]?.stream.reset(8);
    client.receive();
    expect([client.resets, client.connection.ended]).toEqual([[[1, 8]], false]);
  });

  test('SETTINGS frames are rate-limited', () => {
    const client = Http2Client.connect();
    for (let left = settingsPerSecondMax; left > 1; left--) client.send(settings([4, left]));
    expect(client.connection.ended).toBe(false);
    client.nowMs += 1_000;
    for (let left = settingsPerSecondMax; left > 0; left--) client.send(emptySettings);
    expect(client.connection.ended).toBe(false);
    client.send(emptySettings);
    expectFloodError(client);
  });

  test('rapid resets are rate-limited', () => {
    const client = Http2Client.connect();
    let id = 1;
    const openAndReset = (calls: number): void => {
      for (let left = calls; left > 0 && !client.connection.ended; left--, id += 2) {
        client.send(headers(id), data(id, Buffer.of(1)), reset(id));
      }
      client.calls.length = 0;
    };
    openAndReset(cancelledCallsMax);
    expect(client.connection.ended).toBe(false);
    client.nowMs += 1_000;
    openAndReset(cancelledCallsPerSecondMax);
    expect(client.connection.ended).toBe(false);
    openAndReset(1);
    expectFloodError(client);
  });

  test('a reset after the response has begun is not counted', () => {
    const client = Http2Client.connect();
    for (let id = 1; id < 2 * (cancelledCallsMax + 100); id += 2) {
      client.send(headers(id));
      lastCall(client).stream.sendMessage(message(1));
      client.receive();
      client.send(reset(id));
      client.received.length = 0;
      client.calls.length = 0;
    }
    expect(client.connection.ended).toBe(false);
  });

  test('a header block is limited in bytes and in frames', () => {
    const long = Http2Client.connect();
    long.send(http2Frame(1, 0, 1, Buffer.alloc(16_000, 0x82)));
    let bytes = 16_000;
    for (; !long.connection.ended; bytes += 16_000) long.send(http2Frame(9, 0, 1, Buffer.alloc(16_000, 0x82)));
    expect(bytes).toBeGreaterThan(headerBlockBytesMax);
    expect(bytes - 16_000).toBeLessThanOrEqual(headerBlockBytesMax);
    expectFloodError(long);
    const small = Http2Client.connect();
    small.send(http2Frame(1, 0, 1, requestBlock));
    for (let left = continuationsMax; left > 0; left--) small.send(http2Frame(9, 0, 1));
    expect(small.connection.ended).toBe(false);
    small.send(http2Frame(9, 0, 1));
    expectFloodError(small);
  });

  test('a setting repeated in one frame is applied to the streams once', () => {
    const client = Http2Client.connect(10_000);
    for (let id = 1; id < 20_000; id += 2) client.connection.read(headers(id), client.nowMs);
    expect(client.connection.streams.count).toBe(10_000);
    let sendableReads = 0;
    for (const { stream } of client.calls) {
      Object.defineProperty(stream, 'sendable', {
        get: () => {
          sendableReads++;
          return false;
        },
      });
    }
    client.send(settings(...Array.from({ length: 2_000 }, (_, i) => [4, i] as const)));
    expect([client.connection.ended, sendableReads]).toEqual([false, 10_000]);
  });

  test('a pending status counts as buffered until it is written or its stream closes', () => {
    const client = Http2Client.connect();
    client.onCall = ({ stream }) => stream.end({ code: 12, text: 'x'.repeat(1_000) });
    client.connection.read(Buffer.concat([1, 3, 5].map((id) => headers(id, true))), client.nowMs);
    expect(client.connection.streams.bufferedBytes).toBe(3_000);
    client.connection.read(reset(3), client.nowMs);
    expect(client.connection.streams.bufferedBytes).toBe(2_000);
    client.receive();
    expect([client.connection.streams.bufferedBytes, client.received.length]).toEqual([0, 2]);
  });

  test('each pending message is charged an overhead until it is written or its stream closes', () => {
    const client = Http2Client.connect();
    client.send(settings([4, 10]), headers(1), headers(3));
    const [first, second] = client.calls;
    for (let n = 0; n < 200; n++) first?.stream.sendMessage(message(1));
    second?.stream.sendMessage(message(1));
    const each = 6 + waitingMessageBytes;
    expect([client.connection.streams.bufferedBytes, first?.stream.bufferedBytes]).toEqual([201 * each, 200 * each]);
    client.receive();
    expect(client.connection.streams.bufferedBytes).toBe(199 * each - 4);
    client.send(windowUpdate(1, 500));
    expect(client.connection.streams.bufferedBytes).toBe(115 * each);
    client.send(reset(1));
    expect(client.connection.streams.bufferedBytes).toBe(0);
  });

  test('a written message is not retained by the queue', async () => {
    const client = Http2Client.connect();
    client.send(settings([4, 1_005]), headers(1));
    const { stream } = lastCall(client);
    const written = ((): WeakRef<Buffer> => {
      const first = message(1_000);
      stream.sendMessage(first);
      stream.sendMessage(message(1));
      return new WeakRef(first);
    })();
    client.receive();
    // A WeakRef keeps its target alive until the current job ends.
    await new Promise((resolve) => setImmediate(resolve));
    collectGarbage();
    expect([stream.unsentBytes, written.deref() === undefined]).toEqual([6, true]);
  });

  test('all streams can be reset at once', () => {
    const streams = 30_000;
    const client = Http2Client.connect(streams);
    client.onCall = ({ stream }) => stream.reject(405);
    for (let id = 1; id < 2 * streams; id += 2) client.connection.read(headers(id), client.nowMs);
    client.receive();
    client.connection.streams.resetUnfinishedRequests();
    client.receive();
    expect(client.resets.length).toBe(streams);
    expect([client.connection.ended, client.connection.streams.count]).toEqual([false, 0]);
  });

  test('too many unread PING acknowledgements end the connection', () => {
    const client = Http2Client.connect();
    const pings = Buffer.concat(new Array<Buffer>(1_000).fill(ping()));
    let chunks = 0;
    for (; !client.connection.ended; chunks++) client.connection.read(pings, client.nowMs);
    expect(chunks * 17_000).toBeGreaterThan(controlBytesMax);
    expect(chunks * 17_000).toBeLessThan(2 * controlBytesMax);
    client.receive();
    expectFloodError(client);
  });
});

test('30,000 random frames cause no exception or leak', {
  tags: ['slow'],
}, () => {
  const seed = 20_261_125;
  const random = new Prng(seed, 'frames');
  let ended = 0;
  let responses = 0;
  for (let connection = 0; connection < 600; connection++) {
    const client = Http2Client.connect(1 + random.below(5));
    client.onCall = (call) => {
      call.autoConsume = random.chance(0.7);
      if (random.chance(0.3)) call.stream.sendMessage(message(random.below(60_000)));
      if (random.chance(0.3)) call.stream.end({ code: random.below(17), text: 'x'.repeat(random.below(300)) });
      if (random.chance(0.1)) call.stream.reject(405);
    };
    let next = 1;
    // The other connections send only well-formed frames.
    const sendsGarbage = random.chance(0.5);
    const nextId = (): number => {
      next += 2;
      return next - 2;
    };
    for (let left = 50; left > 0 && !client.connection.ended; left--) {
      const frames = Array.from({ length: random.between(1, 4) }, () => {
        const id = !sendsGarbage || random.chance(0.9) ? Math.max(1, next - 2 - 2 * random.below(4)) : random.below(50);
        const body = Buffer.alloc(random.below(300), random.below(256));
        const frame = random.pick([
          () => headers(nextId(), random.chance(0.5)),
          () => headers(nextId(), random.chance(0.5)),
          ...(next === 1
            ? []
            : [
                () => data(id, body, random.chance(0.2)),
                () => data(id, body, random.chance(0.2)),
                () => windowUpdate(id, random.below(100_000)),
                () => reset(id, random.below(15)),
              ]),
          () => windowUpdate(0, 1 + random.below(100_000)),
          () => settings([random.pick([1, 3, 4, 6, 7]), random.below(100_000)]),
          () => ping('pingpong', random.below(2)),
          () =>
            sendsGarbage ? http2Frame(random.below(11), random.below(256), random.chance(0.8) ? id : 0, body) : ping(),
        ])();
        if (sendsGarbage && random.chance(0.01)) frame[random.below(frame.length)] = random.below(256);
        return frame;
      });
      const bytes = Buffer.concat(frames);
      for (let i = 0; i < bytes.length;) {
        const end = Math.min(bytes.length, i + 1 + random.below(random.chance(0.2) ? 20 : 2_000));
        client.connection.read(bytes.subarray(i, end), client.nowMs);
        i = end;
        if (random.chance(0.5)) client.receive();
      }
      if (random.chance(0.1)) client.connection.streams.resetUnfinishedRequests();
    }
    responses += client.received.filter(({ type }) => type === 1).length;
    if (client.connection.ended) ended++;
    else client.connection.streams.abort();
    expect(
      [client.connection.streams.count, client.connection.streams.bufferedBytes],
      `seed ${seed}, connection ${connection}`,
    ).toEqual([0, 0]);
    for (const call of client.calls) expect(call.stream.closed, `seed ${seed}, connection ${connection}`).toBe(true);
  }
  expect(ended).toBeGreaterThan(50);
  expect(ended).toBeLessThan(600);
  expect(responses).toBeGreaterThan(500);
});

test('DATA on a closed stream is a stream error, unless the server has reset the stream', () => {
  const client = Http2Client.connect();
  client.send(headers(1), reset(1), data(1, Buffer.of(1)), headers(3));
  lastCall(client).stream.reset(8);
  client.send(data(3, Buffer.of(1)), headers(3, true, Buffer.of()));
  expect(client.resets).toEqual([
    [1, codes.streamClosed],
    [3, 8],
  ]);
  expect(client.goAwayCode).toBeUndefined();
});

test('each chunk of an HTTP body has its own DATA frame, and the last one ends the stream', () => {
  const client = Http2Client.connect();
  client.send(headers(1, true));
  const { stream } = lastCall(client);
  stream.respond(200);
  for (const byte of [1, 2]) stream.sendRaw(Buffer.of(byte));
  stream.endBody();
  client.receive();
  expect(client.takeFrames().slice(1)).toEqual(['0/0 1: 01', '0/1 1: 02']);
  expect([client.connection.streams.count, client.connection.streams.bufferedBytes]).toEqual([0, 0]);
});
