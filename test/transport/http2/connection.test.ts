/** Tests an in-memory HTTP/2 connection frame by frame against RFC 9113: responses, stream errors, connection errors and limits. */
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
  calm: 11,
};
const message = (length: number, fill = 7): Buffer => Buffer.alloc(length, fill);
/** Adds gRPC's length prefix. */
const framed = (bytes: Uint8Array): Buffer => Buffer.concat([Buffer.of(0), uint32(bytes.length), bytes]);
const lastCall = (peer: Http2Client): RecordingHandler => {
  const call = peer.calls.at(-1);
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
      const peer = new Http2Client(42);
      peer.receive();
      const [ours, window] = peer.takeFrames();
      expect(ours).toBe(
        `4/0 0: 00030000002a0004${uint32(streamWindowBytes).toString('hex')}0006${uint32(65_536).toString('hex')}`,
      );
      expect(window).toBe(`8/0 0: ${uint32(connectionWindowBytes - 65_535).toString('hex')}`);
      peer.send(opening.subarray(0, split));
      peer.send(opening.subarray(split));
      expect(peer.takeFrames(), `cut at ${split}`).toEqual(['4/1 0: ']);
      expect(peer.calls).toHaveLength(1);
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
    const peer = new Http2Client();
    peer.send(bytes);
    expect(peer.goAwayCode).toBe(code);
  });
});

describe('requests', () => {
  test('a response is HEADERS, one DATA frame and trailers, and closes the stream', () => {
    const peer = Http2Client.connect();
    peer.send(headers(1), data(1, Buffer.from('abc'), true));
    const call = lastCall(peer);
    expect([
      call.requestBody.toString(),
      call.isHalfClosed,
      call.requestHeaders.path,
      call.requestHeaders.get('te'),
    ]).toEqual(['abc', true, '/a/b', 'trailers']);
    call.stream.message(message(3));
    call.stream.message(message(0));
    call.stream.end(ok);
    call.stream.message(message(9));
    peer.receive();
    expect(peer.received.map(({ type, flags }) => [type, flags])).toEqual([
      [1, endHeaders],
      [0, 0],
      [1, endHeaders | endStream],
    ]);
    expect(peer.responseBody(1)).toEqual(Buffer.concat([framed(message(3)), framed(message(0))]));
    expect(peer.fields).toEqual([
      '1 :status: 200',
      '1 content-type: application/grpc',
      '1 grpc-status: 0',
      '1 grpc-message: ',
    ]);
    expect([peer.connection.streamCount, peer.connection.bufferedBytes, peer.idleCount]).toEqual([0, 0, 1]);
    expect(call.isAborted).toBe(false);
  });

  test('a Trailers-Only response and an HTTP error each take one frame', () => {
    const peer = Http2Client.connect();
    peer.send(headers(1, true), headers(3, true));
    peer.calls[0]?.stream.end({ code: 12, text: 'no' });
    peer.calls[1]?.stream.reject(415);
    peer.receive();
    expect(peer.received.map(({ id, flags }) => [id, flags])).toEqual([
      [1, 5],
      [3, 5],
    ]);
    expect(peer.fields.filter((field) => field.includes('status'))).toEqual([
      '1 :status: 200',
      '1 grpc-status: 12',
      '3 :status: 415',
    ]);
  });

  test('a response that ends before its request is followed by one RST_STREAM with NO_ERROR', () => {
    const peer = Http2Client.connect();
    peer.send(headers(1), data(1, Buffer.from('a')));
    lastCall(peer).stream.end(ok);
    peer.receive();
    expect([peer.lingerCount, peer.connection.streamCount]).toEqual([1, 1]);
    peer.send(data(1, Buffer.from('more')));
    expect(lastCall(peer).requestBody.toString()).toBe('a');
    peer.connection.resetLingering();
    peer.receive();
    expect(peer.resets).toEqual([[1, codes.none]]);
    peer.send(data(1, Buffer.from('late'), true), reset(1));
    expect([peer.connection.ended, peer.connection.streamCount]).toEqual([false, 0]);
  });

  test('there is no reset if the client ends its request in time', () => {
    const peer = Http2Client.connect();
    peer.send(headers(1));
    lastCall(peer).stream.end(ok);
    peer.receive();
    peer.send(data(1, Buffer.alloc(0), true));
    peer.connection.resetLingering();
    peer.receive();
    expect(peer.resets).toEqual([]);
  });

  test('a client reset notifies the handler and releases buffered output', () => {
    const peer = Http2Client.connect();
    peer.send(settings([4, 0]), headers(1));
    lastCall(peer).stream.message(message(1_000));
    expect(peer.connection.bufferedBytes).toBe(1_005 + waitingMessageBytes);
    peer.send(reset(1));
    expect([lastCall(peer).isAborted, peer.connection.bufferedBytes, peer.connection.streamCount]).toEqual([
      true,
      0,
      0,
    ]);
    lastCall(peer).stream.message(message(1));
    lastCall(peer).stream.end(ok);
    peer.receive();
    expect(peer.connection.bufferedBytes).toBe(0);
  });

  test('client trailers half-close the stream', () => {
    const peer = Http2Client.connect();
    peer.send(headers(1), data(1, Buffer.from('a')), headers(1, true, literals([['x', 'y']])));
    expect(lastCall(peer).isHalfClosed).toBe(true);
  });

  test('a header block with padding and priority may be split at any offset', () => {
    for (let split = 0; split <= requestBlock.length; split++) {
      const peer = Http2Client.connect();
      const first = Buffer.concat([
        Buffer.of(3),
        Buffer.from([0, 0, 0, 0, 7]),
        requestBlock.subarray(0, split),
        Buffer.alloc(3),
      ]);
      const half = split + Math.floor((requestBlock.length - split) / 2);
      peer.send(
        http2Frame(1, padded | 0x20, 1, first),
        http2Frame(9, 0, 1, requestBlock.subarray(split, half)),
        http2Frame(9, endHeaders, 1, requestBlock.subarray(half)),
        headers(3),
      );
      expect(peer.calls.map(({ requestHeaders }) => requestHeaders.path)).toEqual(['/a/b', '/a/b']);
    }
  });

  test('streams over the limit are refused until another closes', () => {
    const peer = Http2Client.connect(2);
    peer.send(headers(1), headers(3), headers(5));
    expect(peer.resets).toEqual([[5, codes.refused]]);
    peer.send(data(5, Buffer.from('x')), reset(1), headers(7));
    expect(peer.calls.map(({ stream }) => stream.id)).toEqual([1, 3, 7]);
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
    one.connection.abortStreams();
    other.send(headers(9), reset(1), reset(5), reset(9));
    expect(limit.used).toBe(0);
  });

  test('a connection that leaks streams is refused, and others from its address are not', () => {
    const limit = new SharedLimit(100);
    const [heavy, light] = [Http2Client.connect(1_000, limit), Http2Client.connect(1_000, limit)];
    heavy.send(...Array.from({ length: 100 }, (_, at) => headers(2 * at + 1)));
    light.send(headers(1), headers(3));
    expect([heavy.calls.length, light.calls.length]).toEqual([80, 2]);
  });

  test('a stream counts by the decoded size of its headers', () => {
    const limit = new SharedLimit(100);
    const peer = Http2Client.connect(100, limit);
    const fields = Buffer.concat([Buffer.of(0x40), text('a'), text('v'.repeat(4_000)), Buffer.alloc(14, 0xbe)]);
    peer.send(headers(1, false, Buffer.concat([requestBlock, fields])));
    expect(limit.used).toBe(30);
    peer.connection.abortStreams();
    expect(limit.used).toBe(0);
  });
});

describe('the connection window', () => {
  /** `upload` sends up to `count` frames, each on a new stream, as far as the connection window allows. Returns how many. */
  function uploader(autoConsume) {
    const peer = Http2Client.connect(10_000);
    peer.onCall = (call) => (call.autoConsume = autoConsume);
    const body = Buffer.alloc(16_384);
    let [window, id] = [connectionWindowBytes, -1];
    const upload = (count) => {
      for (let sent = 0; sent < count; sent++) {
        peer.receive();
        for (const frame of peer.received.splice(0))
          if (frame.type === 8 && frame.id === 0) window += frame.payload.readUInt32BE(0);
        if (window < body.length) return sent;
        id += 2;
        peer.send(headers(id), data(id, body));
        window -= body.length;
      }
      return count;
    };
    return { peer, upload };
  }

  test('paused streams stall other uploads only beyond 32 MiB, and until they are gone', () => {
    const { peer, upload } = uploader(false);
    expect(upload(2_048)).toBe(2_048);
    expect(upload(1_000)).toBeLessThanOrEqual(256);
    peer.send(...peer.calls.map(({ stream }) => reset(stream.id)));
    expect(upload(300)).toBe(300);
  });

  test('is not refilled while too many bytes wait for admission', () => {
    const { peer, upload } = uploader(true);
    peer.connection.addBacklog(connectionBacklogBytesMax);
    expect(upload(300)).toBe(256);
    peer.connection.addBacklog(-1);
    expect(upload(300)).toBe(300);
  });
});

describe('stream errors', () => {
  const withOpenStream = (): Http2Client => {
    const peer = Http2Client.connect();
    peer.send(headers(1));
    return peer;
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
      codes.calm,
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
    const peer = withOpenStream();
    peer.send(...frames);
    expect(peer.resets).toEqual([[id, code]]);
    expect(peer.connection.ended).toBe(false);
    peer.send(headers(5), ping());
    expect([lastCall(peer).stream.id, peer.received.at(-1)?.type]).toEqual([5, 6]);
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
    const peer = Http2Client.connect();
    peer.send(headers(1), ping());
    const call = lastCall(peer);
    peer.send(...frames, ping('unheard!'));
    expect(peer.goAwayCode).toBe(code);
    expect([call.isAborted, peer.connection.streamCount, peer.connection.bufferedBytes]).toEqual([true, 0, 0]);
    expect(peer.takeFrames().join('\n')).not.toContain(Buffer.from('unheard!').toString('hex'));
    peer.send(headers(9));
    expect(peer.takeFrames()).toEqual([]);
  });

  test('unknown frames and settings are ignored', () => {
    const peer = Http2Client.connect();
    peer.send(
      http2Frame(77, 255, 1, Buffer.alloc(9)),
      http2Frame(7, 0, 0, Buffer.alloc(20)),
      settings([77, 7]),
      headers(1),
    );
    expect([peer.calls.length, peer.connection.ended]).toEqual([1, false]);
  });
});

describe('flow control', () => {
  test('output respects both windows, in whatever order they open', { tags: ['slow'] }, () => {
    const random = new Prng(20_261_125, 'windows');
    for (let round = 0; round < 60; round++) {
      const peer = Http2Client.connect();
      const first = random.below(40_000);
      peer.send(settings([4, first]));
      const sent = [1, 3, 5, 7].map((id) => {
        peer.send(headers(id, true));
        const messages = Array.from({ length: random.below(6) }, () => message(random.below(30_000), id));
        for (const each of messages) {
          if (random.chance(0.5)) lastCall(peer).stream.message(each);
          else lastCall(peer).stream.sendRaw(framed(each));
        }
        lastCall(peer).stream.end(ok);
        return { id, bytes: Buffer.concat(messages.map(framed)), window: first, used: 0 };
      });
      for (const each of sent) each.used = peer.responseBody(each.id).length;
      let all = 65_535;
      let window = first;
      for (let step = 0; step < 400 && peer.connection.streamCount > 0; step++) {
        const grown = 1 + random.below(random.chance(0.2) ? 30_000 : 500);
        const which = random.pick(sent);
        if (random.chance(0.3)) {
          peer.send(windowUpdate(0, grown));
          all += grown;
        } else if (random.chance(0.1)) {
          const other = random.below(40_000);
          peer.send(settings([4, other]));
          for (const each of sent) each.window += other - window;
          window = other;
        } else {
          peer.send(windowUpdate(which.id, grown));
          which.window += grown;
        }
        const used = sent.map(({ id }) => peer.responseBody(id).length);
        expect(
          used.reduce((sum, length) => sum + length, 0),
          `round ${round}`,
        ).toBeLessThanOrEqual(all);
        // Bytes sent before SETTINGS shrank the window may exceed it.
        for (const [at, each] of sent.entries()) {
          if (used[at] !== each.used) expect(used[at], `round ${round}`).toBeLessThanOrEqual(each.window);
          each.used = used[at] as number;
        }
      }
      peer.send(windowUpdate(0, 10_000_000), settings([4, 1_000_000]));
      for (const { id, bytes } of sent) expect(peer.responseBody(id).equals(bytes), `round ${round}`).toBe(true);
      expect([peer.connection.streamCount, peer.connection.bufferedBytes]).toEqual([0, 0]);
      expect(peer.received.filter(({ type, payload }) => type === 0 && payload.length > 16_384)).toEqual([]);
    }
  });

  test('an exhausted window blocks DATA but not a status', () => {
    const peer = Http2Client.connect();
    peer.send(settings([4, 2_000_000]), headers(1, true), headers(3, true), headers(5, true));
    peer.calls[0]?.stream.message(message(100_000));
    peer.receive();
    expect(peer.responseBody(1)).toHaveLength(65_535);
    peer.calls[1]?.stream.end({ code: 5, text: '' });
    peer.calls[2]?.stream.message(message(1));
    peer.receive();
    expect(peer.fields).toContain('3 grpc-status: 5');
    expect(peer.responseBody(5)).toHaveLength(0);
    peer.send(windowUpdate(0, 100_000));
    expect([peer.responseBody(1).length, peer.responseBody(5).length]).toEqual([100_005, 6]);
  });

  test('large responses are interleaved', () => {
    const peer = Http2Client.connect();
    peer.send(settings([4, 2_000_000]), windowUpdate(0, 10_000_000), headers(1, true), headers(3, true));
    for (const { stream } of peer.calls) stream.message(message(500_000));
    peer.receive();
    const order = peer.received.filter(({ type }) => type === 0).map(({ id }) => id);
    expect(order.slice(0, 8)).toEqual([1, 1, 1, 1, 3, 3, 3, 3]);
    expect([peer.responseBody(1).length, peer.responseBody(3).length]).toEqual([500_005, 500_005]);
  });

  test('the handler is notified once at the drain threshold', () => {
    const peer = Http2Client.connect();
    peer.send(settings([4, 10_000]), headers(1));
    const call = lastCall(peer);
    call.stream.message(message(20_000));
    call.stream.setDrainThreshold(5_000);
    peer.receive();
    expect([call.stream.unsentBytes, call.drainCount]).toEqual([10_005, 0]);
    peer.send(windowUpdate(1, 6_000));
    expect([call.stream.unsentBytes, call.drainCount]).toEqual([4_005, 1]);
    peer.send(windowUpdate(1, 6_000));
    expect(call.drainCount).toBe(1);
  });

  test('the stream window is credited only for consumed bytes', () => {
    const peer = Http2Client.connect();
    peer.send(headers(1), headers(3));
    const [call, other] = peer.calls as [RecordingHandler, RecordingHandler];
    call.autoConsume = false;
    const frame = data(1, Buffer.alloc(16_384));
    for (let sent = 0; sent < streamWindowBytes; sent += 16_384) peer.send(frame);
    expect(peer.takeFrames()).toEqual([]);
    call.stream.consume(streamWindowBytes / 2);
    peer.receive();
    expect(peer.takeFrames()).toEqual([`8/0 1: ${uint32(streamWindowBytes / 2).toString('hex')}`]);
    for (let sent = 0; sent < streamWindowBytes / 2; sent += 16_384) peer.send(frame);
    peer.send(data(1, Buffer.alloc(1)));
    expect(peer.resets).toEqual([[1, codes.flowControl]]);
    expect(other.isAborted).toBe(false);
  });

  test('the connection window is credited for closed streams and padding', () => {
    const peer = Http2Client.connect();
    for (let id = 1; id < 400; id += 2) {
      peer.send(headers(id));
      lastCall(peer).autoConsume = id % 4 === 1;
      for (let left = 15; left > 0; left--)
        peer.send(http2Frame(0, padded, id, Buffer.concat([Buffer.of(255), Buffer.alloc(16_383)])));
      peer.send(reset(id), data(id, Buffer.alloc(1_000)));
      expect(peer.connection.ended, `stream ${id}`).toBe(false);
    }
  });

  test('exceeding the connection window is a connection error', () => {
    const peer = Http2Client.connect();
    peer.connection.addBacklog(connectionBacklogBytesMax);
    for (let id = 1; !peer.connection.ended; id += 2) {
      expect(id).toBeLessThan(40);
      peer.send(headers(id));
      lastCall(peer).autoConsume = false;
      for (let left = 16; left > 0; left--) peer.send(data(id, Buffer.alloc(16_384)));
    }
    expect(peer.goAwayCode).toBe(codes.flowControl);
  });
});

describe('PING and GOAWAY', () => {
  test('a PING is acknowledged ahead of responses', () => {
    const peer = Http2Client.connect();
    peer.send(headers(1));
    lastCall(peer).stream.message(message(1));
    peer.send(ping('12345678'));
    expect(peer.takeFrames()[0]).toBe(`6/1 0: ${Buffer.from('12345678').toString('hex')}`);
  });

  test('a server PING stays outstanding until it is acknowledged', () => {
    const peer = Http2Client.connect();
    peer.connection.ping();
    peer.receive();
    const asked = peer.received[0]?.payload ?? Buffer.alloc(0);
    expect(peer.connection.alive).toBe(false);
    peer.send(http2Frame(6, 1, 0, asked));
    expect(peer.connection.alive).toBe(true);
  });

  test('graceful shutdown serves in-flight streams, refuses later ones, and then closes', () => {
    const peer = Http2Client.connect();
    peer.send(headers(1));
    peer.connection.shutdown();
    peer.connection.shutdown();
    peer.receive();
    const [first, asked] = peer.received.splice(0);
    expect([first?.type, first?.payload.readUInt32BE(0), peer.received.length]).toEqual([7, 2 ** 31 - 1, 0]);
    peer.send(headers(3));
    peer.send(http2Frame(6, 1, 0, asked?.payload));
    expect(peer.takeFrames()).toEqual(['7/0 0: 0000000300000000']);
    peer.send(headers(5), data(5, Buffer.alloc(1)), headers(7, true));
    expect(peer.resets).toEqual([
      [5, codes.refused],
      [7, codes.refused],
    ]);
    expect(peer.calls.map(({ stream }) => stream.id)).toEqual([1, 3]);
    peer.send(data(1, Buffer.alloc(0), true), data(3, Buffer.alloc(0), true));
    for (const { stream } of peer.calls) {
      expect(peer.connection.ended).toBe(false);
      stream.message(message(2));
      stream.end(ok);
      peer.receive();
    }
    expect([peer.connection.ended, peer.responseBody(3).length]).toEqual([true, 7]);
    expect(peer.fields.filter((field) => field.includes('grpc-status'))).toEqual([
      '1 grpc-status: 0',
      '3 grpc-status: 0',
    ]);
  });

  test('graceful shutdown closes an idle connection', () => {
    const peer = Http2Client.connect();
    peer.connection.shutdown();
    peer.receive();
    peer.send(http2Frame(6, 1, 0, peer.received[1]?.payload));
    expect(peer.goAwayCode).toBe(codes.none);
  });
});

describe('limits', () => {
  const calm = (peer: Http2Client): void => expect(peer.goAwayCode).toBe(codes.calm);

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
      const peer = Http2Client.connect();
      peer.send(headers(1), headers(3), reset(3));
      for (let sent = 0; sent < 3 * perSecond && !peer.connection.ended; sent += 100) {
        peer.send(...new Array<Buffer>(100).fill(frame));
        if (sendsData && sent % 5_000 === 0) peer.send(data(1, Buffer.of(1)));
        if (sent % perSecond === 0) peer.nowMs += 1_000;
        if (peer.received.length > 1_000 && !peer.connection.ended) peer.received.length = 0;
      }
      return peer;
    };
    // Data resets the count, but PING acknowledgements do not.
    calm(flood(10 * idleFramesPerSecondMax, false));
    expect(flood(idleFramesPerSecondMax - 1_000, false).connection.ended).toBe(false);
    expect(flood(3 * idleFramesPerSecondMax, true).connection.ended).toBe(false);
  });

  test('SETTINGS frames are rate-limited', () => {
    const peer = Http2Client.connect();
    for (let left = settingsPerSecondMax; left > 1; left--) peer.send(settings([4, left]));
    expect(peer.connection.ended).toBe(false);
    peer.nowMs += 1_000;
    for (let left = settingsPerSecondMax; left > 0; left--) peer.send(emptySettings);
    expect(peer.connection.ended).toBe(false);
    peer.send(emptySettings);
    calm(peer);
  });

  test('rapid resets are rate-limited', () => {
    const peer = Http2Client.connect();
    let id = 1;
    const openAndReset = (calls: number): void => {
      for (let left = calls; left > 0 && !peer.connection.ended; left--, id += 2)
        peer.send(headers(id), data(id, Buffer.of(1)), reset(id));
      peer.calls.length = 0;
    };
    openAndReset(cancelledCallsMax);
    expect(peer.connection.ended).toBe(false);
    peer.nowMs += 1_000;
    openAndReset(cancelledCallsPerSecondMax);
    expect(peer.connection.ended).toBe(false);
    openAndReset(1);
    calm(peer);
  });

  test('a reset after the response has begun is not counted', () => {
    const peer = Http2Client.connect();
    for (let id = 1; id < 2 * (cancelledCallsMax + 100); id += 2) {
      peer.send(headers(id));
      lastCall(peer).stream.message(message(1));
      peer.receive();
      peer.send(reset(id));
      peer.received.length = 0;
      peer.calls.length = 0;
    }
    expect(peer.connection.ended).toBe(false);
  });

  test('a header block is limited in bytes and in frames', () => {
    const long = Http2Client.connect();
    long.send(http2Frame(1, 0, 1, Buffer.alloc(16_000, 0x82)));
    let bytes = 16_000;
    for (; !long.connection.ended; bytes += 16_000) long.send(http2Frame(9, 0, 1, Buffer.alloc(16_000, 0x82)));
    expect(bytes).toBeGreaterThan(headerBlockBytesMax);
    expect(bytes - 16_000).toBeLessThanOrEqual(headerBlockBytesMax);
    calm(long);
    const small = Http2Client.connect();
    small.send(http2Frame(1, 0, 1, requestBlock));
    for (let left = continuationsMax; left > 0; left--) small.send(http2Frame(9, 0, 1));
    expect(small.connection.ended).toBe(false);
    small.send(http2Frame(9, 0, 1));
    calm(small);
  });

  test('a setting repeated in one frame is applied to the streams once', () => {
    const peer = Http2Client.connect(10_000);
    for (let id = 1; id < 20_000; id += 2) peer.connection.read(headers(id), peer.nowMs);
    expect(peer.connection.streamCount).toBe(10_000);
    let asked = 0;
    for (const { stream } of peer.calls)
      Object.defineProperty(stream, 'sendable', {
        get: () => {
          asked++;
          return false;
        },
      });
    peer.send(settings(...Array.from({ length: 2_000 }, (_, at) => [4, at] as const)));
    expect([peer.connection.ended, asked]).toEqual([false, 10_000]);
  });

  test('a pending status counts as buffered until it is written or its stream closes', () => {
    const peer = Http2Client.connect();
    peer.onCall = ({ stream }) => stream.end({ code: 12, text: 'x'.repeat(1_000) });
    peer.connection.read(Buffer.concat([1, 3, 5].map((id) => headers(id, true))), peer.nowMs);
    expect(peer.connection.bufferedBytes).toBe(3_000);
    peer.connection.read(reset(3), peer.nowMs);
    expect(peer.connection.bufferedBytes).toBe(2_000);
    peer.receive();
    expect([peer.connection.bufferedBytes, peer.received.length]).toEqual([0, 2]);
  });

  test('each pending message is charged an overhead until it is written or its stream closes', () => {
    const peer = Http2Client.connect();
    peer.send(settings([4, 10]), headers(1), headers(3));
    const [first, second] = peer.calls;
    for (let n = 0; n < 200; n++) first?.stream.message(message(1));
    second?.stream.message(message(1));
    const each = 6 + waitingMessageBytes;
    expect([peer.connection.bufferedBytes, first?.stream.bufferedBytes]).toEqual([201 * each, 200 * each]);
    peer.receive();
    expect(peer.connection.bufferedBytes).toBe(199 * each - 4);
    peer.send(windowUpdate(1, 500));
    expect(peer.connection.bufferedBytes).toBe(115 * each);
    peer.send(reset(1));
    expect(peer.connection.bufferedBytes).toBe(0);
  });

  test('a written message is not retained by the queue', async () => {
    const peer = Http2Client.connect();
    peer.send(settings([4, 1_005]), headers(1));
    const { stream } = lastCall(peer);
    const written = ((): WeakRef<Buffer> => {
      const first = message(1_000);
      stream.message(first);
      stream.message(message(1));
      return new WeakRef(first);
    })();
    peer.receive();
    // A WeakRef keeps its target alive until the current job ends.
    await new Promise((resolve) => setImmediate(resolve));
    collectGarbage();
    expect([stream.unsentBytes, written.deref() === undefined]).toEqual([6, true]);
  });

  test('all streams can be reset at once', () => {
    const streams = 30_000;
    const peer = Http2Client.connect(streams);
    peer.onCall = ({ stream }) => stream.reject(405);
    for (let id = 1; id < 2 * streams; id += 2) peer.connection.read(headers(id), peer.nowMs);
    peer.receive();
    peer.connection.resetLingering();
    peer.receive();
    expect(peer.resets.length).toBe(streams);
    expect([peer.connection.ended, peer.connection.streamCount]).toEqual([false, 0]);
  });

  test('too many unread PING acknowledgements end the connection', () => {
    const peer = Http2Client.connect();
    const pings = Buffer.concat(new Array<Buffer>(1_000).fill(ping()));
    let chunks = 0;
    for (; !peer.connection.ended; chunks++) peer.connection.read(pings, peer.nowMs);
    expect(chunks * 17_000).toBeGreaterThan(controlBytesMax);
    expect(chunks * 17_000).toBeLessThan(2 * controlBytesMax);
    peer.receive();
    calm(peer);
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
    const peer = Http2Client.connect(1 + random.below(5));
    peer.onCall = (call) => {
      call.autoConsume = random.chance(0.7);
      if (random.chance(0.3)) call.stream.message(message(random.below(60_000)));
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
    for (let left = 50; left > 0 && !peer.connection.ended; left--) {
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
      for (let at = 0; at < bytes.length; ) {
        const end = Math.min(bytes.length, at + 1 + random.below(random.chance(0.2) ? 20 : 2_000));
        peer.connection.read(bytes.subarray(at, end), peer.nowMs);
        at = end;
        if (random.chance(0.5)) peer.receive();
      }
      if (random.chance(0.1)) peer.connection.resetLingering();
    }
    responses += peer.received.filter(({ type }) => type === 1).length;
    if (peer.connection.ended) ended++;
    else peer.connection.abortStreams();
    expect(
      [peer.connection.streamCount, peer.connection.bufferedBytes],
      `seed ${seed}, connection ${connection}`,
    ).toEqual([0, 0]);
    for (const call of peer.calls) expect(call.stream.closed, `seed ${seed}, connection ${connection}`).toBe(true);
  }
  expect(ended).toBeGreaterThan(50);
  expect(ended).toBeLessThan(600);
  expect(responses).toBeGreaterThan(500);
});

test('DATA on a closed stream is a stream error, unless the server has reset the stream', () => {
  const peer = Http2Client.connect();
  peer.send(headers(1), reset(1), data(1, Buffer.of(1)), headers(3));
  lastCall(peer).stream.reset(8);
  peer.send(data(3, Buffer.of(1)), headers(3, true, Buffer.of()));
  expect(peer.resets).toEqual([
    [1, codes.streamClosed],
    [3, 8],
  ]);
  expect(peer.goAwayCode).toBeUndefined();
});

test('each chunk of an HTTP body has its own DATA frame, and the last one ends the stream', () => {
  const peer = Http2Client.connect();
  peer.send(headers(1, true));
  const { stream } = lastCall(peer);
  stream.respond(200);
  for (const byte of [1, 2]) stream.sendRaw(Buffer.of(byte));
  stream.endBody();
  peer.receive();
  expect(peer.takeFrames().slice(1)).toEqual(['0/0 1: 01', '0/1 1: 02']);
  expect([peer.connection.streamCount, peer.connection.bufferedBytes]).toEqual([0, 0]);
});
