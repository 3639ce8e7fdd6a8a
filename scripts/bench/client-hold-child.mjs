/**
 * The client process of `client-hold`: keeps leases with the built `leasehold/client`, and answers its parent with counts. It counts in the
 * transport, so the library stays unchanged. Plain JavaScript, as a loader would distort the figures.
 */
import { Client } from '../../dist/client/client.js';
import { CallFailure, grpcCodes } from '../../dist/client/errors.js';
import { grpcConnect } from '../../dist/client/transport/grpc-channel.js';
import { batchDialect, etcdDialect } from '../../dist/client/wire/keep-alive.js';

/** Maximum number of tenths of a second with counts. */
const tenthsMax = 6_000;
const grantsInFlight = 200;

const { endpoints, leader, leases, ttlSeconds, streams, api } = JSON.parse(process.argv[2]);

const counts = { sent: 0, answered: 0, gone: 0, messagesOut: 0, messagesIn: 0, streamsOpened: 0, lost: 0 };
/** Number of lost leases by reason. */
const lostReasons = {};
/** Tenth of a second on the machine's monotonic clock → renewals sent and answered in it. */
const tenths = new Map();
let streamOn = '';
let lastUnaryOn = '';

const heapMib = () => process.memoryUsage().heapUsed / 2 ** 20;
const tenthNow = () => Number(process.hrtime.bigint() / 100_000_000n);

function tenth() {
  const at = tenthNow();
  let found = tenths.get(at);
  if (found === undefined) {
    found = { sent: 0, answered: 0 };
    tenths.set(at, found);
    if (tenths.size > tenthsMax) tenths.delete(tenths.keys().next().value);
  }
  return found;
}

/** Number of ids in a request. Each id ends with its only byte below 0x80, and so do the tag and a batch's length. */
function idsIn(bytes, isBatch) {
  let ends = 0;
  for (const byte of bytes) if (byte < 0x80) ends++;
  return isBatch ? ends - 2 : ends - 1;
}

/** Wraps the library's channel to count renewals. `streams=etcd` imitates a member without batches. */
function counted(channel) {
  return {
    endpoint: channel.endpoint,
    ready: (...asked) => channel.ready(...asked),
    unary: (...asked) => {
      lastUnaryOn = channel.endpoint;
      return channel.unary(...asked);
    },
    close: () => channel.close(),
    stream(path, metadata, sink) {
      const isBatch = path === batchDialect.path;
      if (isBatch && streams === 'etcd') {
        queueMicrotask(() => sink.end(new CallFailure(grpcCodes.unimplemented, 'no batches here', false)));
        const nothing = () => undefined;
        const whenWritable = () => Promise.resolve();
        return { write: () => true, whenWritable, end: nothing, cancel: nothing, pause: nothing, resume: nothing };
      }
      if (!isBatch && path !== etcdDialect.path) return channel.stream(path, metadata, sink);
      const dialect = isBatch ? batchDialect : etcdDialect;
      counts.streamsOpened++;
      streamOn = channel.endpoint;
      const call = channel.stream(path, metadata, {
        message(bytes) {
          counts.messagesIn++;
          const now = tenth();
          dialect.decode(bytes, (_id, ttlMs) => {
            counts.answered++;
            now.answered++;
            if (ttlMs <= 0) counts.gone++;
          });
          sink.message(bytes);
        },
        end: (failure) => sink.end(failure),
      });
      return {
        write(bytes) {
          const ids = idsIn(bytes, isBatch);
          counts.messagesOut++;
          counts.sent += ids;
          tenth().sent += ids;
          return call.write(bytes);
        },
        whenWritable: () => call.whenWritable(),
        end: () => call.end(),
        cancel: () => call.cancel(),
        pause: () => call.pause(),
        resume: () => call.resume(),
      };
    },
  };
}

const connect = grpcConnect({ pingMs: 6_000 });
const client = new Client({
  endpoints,
  prefer: 'leader',
  timeout: 30_000,
  connect: (endpoint) => counted(connect(endpoint)),
});
const held = [];

function lost(reason) {
  counts.lost++;
  lostReasons[reason] = (lostReasons[reason] ?? 0) + 1;
}

async function hold() {
  if (api === 'lease') {
    const lease = await client.lease({ ttl: ttlSeconds * 1_000 });
    lease.addEventListener('lost', (event) => lost(event.reason));
    held.push(lease);
    return;
  }
  const { id } = await client.grant(ttlSeconds * 1_000);
  held.push({ id });
  void listen(id);
}

async function listen(id) {
  try {
    for await (const _ of client.keepAlive(id)) void _;
    lost('gone');
  } catch (error) {
    lost(error.code);
  }
}

/** Waits until calls go to the leader, so that killing it affects this client. */
async function findLeader() {
  for (let tries = 0; tries < 100 && lastUnaryOn !== leader; tries++) {
    await client.get('bench');
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

async function make() {
  await findLeader();
  let begun = 0;
  const lane = async () => {
    while (begun < leases) {
      begun++;
      await hold();
      if (held.length % 10_000 === 0) process.send({ made: held.length });
    }
  };
  await Promise.all(Array.from({ length: Math.min(grantsInFlight, leases) }, lane));
}

const questions = {
  counts: () => ({ ...counts, lostReasons, heapMib: heapMib(), streamOn, tenth: tenthNow() }),
  collected: () => {
    globalThis.gc();
    return heapMib();
  },
  tenths: ({ from }) => [...tenths].filter(([at]) => at >= from).map(([at, each]) => ({ at, ...each })),
  ids: () => held.map(({ id }) => String(id)),
};

process.on('message', ({ question, ...asked }) => process.send({ question, answer: questions[question](asked) }));
process.on('disconnect', () => process.exit(0));
await make();
process.send({ made: held.length, done: true });
