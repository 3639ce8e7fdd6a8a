/**
 * User-visible limits, and limits that several modules share. Each name includes its unit, and each limit is covered by
 * a test. A shared limit applies to all clients together: when it is nearly reached, the clients that use the most are
 * rejected first (`SharedLimit`).
 */

/** Payload bytes of one Raft entry. A larger batch of commands is split into several entries. */
export const entryPayloadBytesMax = 1024 * 1024;
/** Bytes of uncommitted entries above which the leader replies `busy`. It fits the largest request plus others. */
export const uncommittedBytesMax = 128 * 1024 * 1024;
/** Entry payload bytes in one append message. */
export const appendBytesMax = 1024 * 1024;
/**
 * Bytes of uncommitted entries above which the leader does not tell a follower how much of its log is durable
 * (follower-commit.ts). Linearizable reads wait for such entries, and a link of 1 Mbit/s carries this many in a second.
 */
export const announcedBytesMax = 128 * 1024;
/** Unacknowledged appends to one follower. */
export const appendsInFlightMax = 256;
/**
 * Committed payload bytes applied per turn, unless a single entry is larger. This is enough to expire a thousand
 * leases, which blocks the event loop for about 5 ms, or two to four times as long on shared cores.
 */
export const applyBytesPerTurnMax = 16 * 1024;
/** Payload bytes of one entry of the leader's own commands, so that one turn applies it. One command may exceed it. */
export const leaderEntryBytesMax = 16 * 1024;
/** Payload bytes of decoded entries that a follower keeps until they are committed; others are decoded again. */
export const decodedBytesMax = 8 * 1024 * 1024;
/**
 * Group commit: clients that get responses together tend to send their next commands together, so the leader waits up
 * to this long to propose those commands in one entry.
 */
export const gatherMsMax = 1;
/** Turns after which the group commit wait ends, in case the clock does not advance. */
export const gatherTurnsMax = 100;
/** Most commands that a group commit waits for. */
export const gatherCommandsMax = 64;
/** A group commit wait starts only if the leader responded to clients at most this long ago. */
export const gatherFreshMsMax = 4;
/** Queued inputs handled per turn, weighted by cost: a lease renewal counts as one, and a command as several. */
export const inputsPerTurnMax = 2_000;
/** Entries retained below the backend's applied index, so that a slightly lagging member needs no snapshot. */
export const logTrailingEntriesMax = 10_000;
/** Payload bytes of those retained entries. Every member keeps them in memory and reads them at startup. */
export const logTrailingBytesMax = 24 * 1024 * 1024;
/** Log retained by a member that is waiting for a snapshot, and by a leader for a lagging follower. */
export const logWaitingBytesMax = 256 * 1024 * 1024;
export const logWaitingEntriesMax = 1_000_000;

/**
 * Interval between comparisons of the members' digests: while entries are being applied or a reply is missing, and
 * while the cluster is idle.
 */
export const digestCompareEveryMs = 5_000;
export const digestCompareIdleMs = 60_000;
/**
 * To avoid spreading corruption, a new leader sends no snapshot until a majority reports the same digest as its own.
 * After this long, it is enough that no report contradicts its digest.
 */
export const unverifiedSnapshotDelayMs = 2_000;
/**
 * Interval between checksum verifications of the keys in memory, and key versions verified per heartbeat interval. A
 * million versions take minutes.
 */
export const memoryCheckEveryMs = 600_000;
export const memoryCheckVersionsMax = 500;
/** Logging interval for a digest mismatch without a majority, and for each kind of invalid peer message. */
export const mismatchLogEveryMs = 60_000;

/** Default and largest value of --max-request-bytes. */
export const requestBytesMax = 1_572_864;
export const requestBytesLargest = 64 * 1024 * 1024;
/** Extra bytes accepted by the transport, so that a slightly oversized request gets etcd's "too large" error. */
export const receiveSlackBytes = 512 * 1024;
/** Operations in one list of a txn, as etcd's --max-txn-ops. */
export const txnOpsMax = 128;
/**
 * Nesting depth of txns, including the outermost. It bounds every recursion over a txn. etcd allows the same depth with
 * its default --max-txn-ops, because each level reduces the operations allowed in the next.
 */
export const txnDepthMax = 129;
/** Nesting depth of protobuf messages. Each txn uses two levels, and the innermost operations a few more. */
export const messageDepthMax = 2 * txnDepthMax + 4;
/** The same as etcd's MaxLeaseTTL. */
export const leaseTtlSecondsMax = 9_000_000_000;

/**
 * Live leases. Their table uses up to 1 GB. This also bounds slots: a snapshot with a higher slot is rejected before
 * the table is allocated.
 */
export const leasesMax = 2 ** 24;
/** Leases in one `expire`, `checkpoint` or `clear` command. */
export const leasesPerCommandMax = 1_000;
/** Keys deleted by one `expire` command, unless a single lease has more. */
export const expireKeysPerCommandMax = 4_000;
/**
 * `expire` commands per turn, and also in flight, where a partly filled one counts as a fraction. The limit in flight
 * doubles for each second in which it delays expiry.
 */
export const expireCommandsInFlightMax = 8;
/** Leases checkpointed per second. */
export const checkpointLeasesPerSecondMax = 10_000;
/** Interval between checkpoint batches. Each is as large as the rate allows, because an entry has a fixed cost. */
export const checkpointEveryMs = 100;
/** Slots of the lease table that a newly elected leader scans at a time to assign deadlines. */
export const promotionSliceLeasesMax = 10_000;
/** The longest gap between two turns that contains no stall (see `LessorClock`). */
export const lessorClockStepMsMax = 250;

/** Changes examined by one `sweep` command. */
export const sweepChangesMax = 1_000;
/** Record bytes that one `sweep` command removes, unless a single record is larger. */
export const sweepBytesMax = 1024 * 1024;
/** Interval between sweeps, which leaves most of the time for other work. */
export const sweepEveryMs = 10;

/** Pending changes are flushed to the backend after this long. */
export const backendFlushMsMax = 1_000;
/** Pending changes are flushed before `backendFlushMsMax` once they reach this size. */
export const backendFlushBytesMax = 1024 * 1024;
/** Backend operations built and passed to LevelDB per event loop iteration. Each takes 1 to 2 µs. */
export const backendOpsPerStepMax = 250;

/** Requests from this member's clients that wait for a command's result, a round or a leader election. */
export const waitingRequestsMax = 100_000;
/** Command bytes of waiting requests. One command is charged at most a quarter, so it cannot exclude all others. */
export const waitingBytesMax = 64 * 1024 * 1024;
/** Bytes of urgent, and of bulk messages, queued to a peer before more are dropped. Each is charged at most half. */
export const peerQueueBytesMax = 64 * 1024 * 1024;
/** Size of one frame of the protocol between members. */
export const peerFrameBytesMax = 8 * 1024 * 1024;
/** Peer frames above this size are split into parts of this size, which are interleaved with other frames. */
export const peerPartBytes = 128 * 1024;
/** On a slow link the parts are smaller, down to this size. */
export const peerPartBytesMin = 4 * 1024;
/** Size of a reassembled frame. An entry may be twice as large as its request. */
export const peerReassembledBytesMax = 2 * requestBytesLargest + receiveSlackBytes;

/** The JavaScript heap for all shared limits and unread responses. A smaller heap lowers them (`scaleToHeap`). */
export const fullLimitsHeapBytes = 1536 * 1024 * 1024;
/** Shared limit on the bytes of requests in progress or queued on one member. Each counts 4 KiB extra. */
export const pendingRequestBytesMax = 320 * 1024 * 1024;
/**
 * Received bytes that may wait on one HTTP/2 connection, for admission or on paused streams, before flow control stops
 * the client.
 */
export const connectionBacklogBytesMax = 32 * 1024 * 1024;
/** A request message of at most this size never waits for a reservation (`UploadBudget`). */
export const smallMessageBytesMax = 16 * 1024;
/** Bytes reserved for larger messages that are arriving or wait for admission, per connection and per client port. */
export const uploadBytesPerConnectionMax = 8 * 1024 * 1024;
export const uploadBytesMax = 64 * 1024 * 1024;
/**
 * Bytes of incomplete messages without a reservation, per client port. Beyond it, the one that has been silent the
 * longest fails.
 */
export const unreservedUploadBytesMax = 256 * 1024 * 1024;
/** Shared limit on waiting Lock and Campaign requests on one member. Each costs 1, plus 1 per 16 KiB of its size. */
export const lockWaitersMax = 12_500;
/**
 * Attempts, one election timeout apart, to delete the key of a cancelled Lock or Campaign request. After that, the key
 * remains until its lease expires or is revoked.
 */
export const queueLeaveAttemptsMax = 5;

/** Watchers per stream. */
export const watchersPerStreamMax = 10_000;
/** Shared limit on watchers on one member. A watcher is charged 1, plus 1 per KiB of its key and range end. */
export const watchersMax = 250_000;
/** Encoded event bytes buffered per watch stream before the stream is paused. */
export const watchStreamBufferBytesMax = 4 * 1024 * 1024;

/** Shared limit on client connections; lower if the process may open fewer files. */
export const connectionsMax = 20_000;
/** Concurrent streams per connection: the default of --max-concurrent-streams. */
export const streamsPerConnectionMax = 10_000;
/** The calls from batches that one connection has in progress. The Node.js client stays below it. */
export const batchedCallsPerConnectionMax = 1_024;
/** Shared limit on HTTP/2 streams per client port. An idle stream takes about 6 KB of memory. */
export const streamsMax = 100_000;
/** A stream counts against `streamsMax` once per this many bytes of request headers. */
export const streamHeaderBytes = 2_048;
/** Requests of one HTTP/1.1 connection whose response has not been sent. Further ones wait unparsed. */
export const httpOpenRequestsPerConnectionMax = 32;
/** Shared limit on open HTTP/1.1 requests per port, besides the first of each connection. Each takes up to 50 KB. */
export const httpPipelinedRequestsMax = 2_000;
/** Unparsed input at which an HTTP/1.1 connection is no longer read. Below it, a disconnection is noticed at once. */
export const httpReadAheadBytes = 64 * 1024;
/** Commands forwarded by followers that a leader holds before it proposes them. */
export const forwardedCommandsMax = 100_000;
/** Total bytes of forwarded commands that a leader holds. One command is charged at most a quarter of this limit. */
export const forwardedBytesMax = 64 * 1024 * 1024;
/** Forwarded batches that the leader remembers per follower to detect duplicates. Older batches are ignored. */
export const forwardBatchesRememberedMax = 1_024;

/** Revisions covered by one pull, which is a read of a watcher's next events from the history (`WatchHub.pull`). */
export const watchRevisionsPerPullMax = 4_096;

/**
 * Size of a WAL segment. It is small because a new member zero-fills two segments, three members may share a host, and
 * the log is deleted in whole segments. Each rollover costs two extra syncs.
 */
export const walSegmentBytes = 16 * 1024 * 1024;
/** Zeros written and synced at a time when preallocating a segment. This bounds the delay for concurrent WAL syncs. */
export const walFillBytes = 512 * 1024;

/** Connections on the peer port; beyond it, the oldest with an unfinished handshake is closed. */
export const peerConnectionsMax = 256;
/** Unauthenticated peer connections per address. Beyond this, the oldest from that address is closed. */
export const unauthenticatedPeersPerAddressMax = 32;
/** Size of the first frame in each direction, which is all that a member reads from an unauthenticated peer. */
export const peerFirstFrameBytesMax = 1024;
export const peerHandshakeMsMax = 5_000;
/** Bytes queued to a disconnected peer. */
export const peerConnectingBytesMax = 1024 * 1024;
/** Bytes written to a peer socket that the kernel has not yet accepted. Further data waits in the peer's send queue. */
export const peerSocketBytesMax = 256 * 1024;
/** Payload bytes of one frame of a snapshot stream, unless a single record is larger. */
export const snapshotFrameBytesMax = 256 * 1024;

/** `clear` commands proposed and not yet applied. */
export const clearCommandsInFlightMax = 64;
/** Leases that one turn moves or examines in the timer wheel for expiry or checkpoints. The next continues at once. */
export const leaseMovesPerTurnMax = 20_000;
/** Leases examined in one search of the timer wheel for the next expiry deadline. */
export const deadlineScanSlotsMax = 64;

/** Pending keep-alives per stream before the server stops reading from it. */
export const keepAlivesPerStreamMax = 10_000;
/** Leases per message of leasehold's batched keep-alive stream, in either direction. */
export const leasesPerKeepAliveMax = 1_000;
/**
 * Approximate event bytes read for one watcher at a time. A stream serves its unsynced watchers round-robin in batches
 * of this size.
 */
export const watchPullBytesMax = 256 * 1024;
/** Default and minimum interval of watch progress notifications. */
export const watchProgressMsDefault = 600_000;
export const watchProgressMsMin = 100;
/**
 * Largest batch of events that is cached for other watchers. Larger batches are read and encoded per watcher, because
 * the cached batch stays in memory until it is replaced.
 */
export const watchCachedBatchBytesMax = 1024 * 1024;
/** Bytes of encoded events cached for other watchers of the same events. */
export const watchEventCacheBytesMax = 8 * 1024 * 1024;
/** Timeout for a connection's first complete request (HTTP/1.1), or for its preface and settings (HTTP/2). */
export const firstRequestMsMax = 10_000;
/** HTTP/1.1 timeout between requests. */
export const httpIdleMsMax = 130_000;
/** HTTP/1.1 timeout from request headers to response, and for a response that the client does not read. */
export const httpRequestMsMax = 60_000;
/** Time allowed to finish a response after an HTTP/1.1 client half-closes, since the client may have disconnected. */
export const httpHalfClosedMsMax = 5_000;
/** Idle timeout of an HTTP/2 connection without streams, and the time its client has to react to GOAWAY. */
export const grpcIdleMsMax = 300_000;
export const grpcGoawayMsMax = 2_000;
/** The initial HTTP/2 receive window of a stream. */
export const streamWindowBytes = 128 * 1024;
/** The initial receive window of a stream while uploads of its connection wait. */
export const throttledStreamWindowBytes = 1024;
/** The receive window of a stream whose message has a reservation. */
export const reservedStreamWindowBytes = 1024 * 1024;
/** The receive window of an HTTP/2 connection. */
export const connectionWindowBytes = 4 * 1024 * 1024;
/** Decoded size of request headers as HPACK counts it, encoded size of a header block, and frames per block. */
export const headerListBytesMax = 64 * 1024;
export const headerBlockBytesMax = 64 * 1024;
export const continuationsMax = 64;
/** Frames per second that carry no request, per HTTP/2 connection. A request or response resets the count. */
export const idleFramesPerSecondMax = 10_000;
/** SETTINGS frames per second on one HTTP/2 connection. */
export const settingsPerSecondMax = 100;
/** RPCs that a client may cancel before they get a response: burst size and rate. */
export const cancelledCallsMax = 10_000;
export const cancelledCallsPerSecondMax = 1_000;
/**
 * Bytes of unsent replies to PING, SETTINGS and other control frames per HTTP/2 connection. It fits the replies to one
 * socket read.
 */
export const controlBytesMax = 96 * 1024;
/** Bytes written to a client socket that the kernel has not yet accepted. Further responses wait in their streams. */
export const clientSocketBytesMax = 256 * 1024;
/** Encoded size of a gRPC status message. */
export const statusTextBytesMax = 4_096;
/** Encoded size of a gRPC status message to a client that has reached its limit of unread responses. */
export const statusTextCongestedBytesMax = 256;
/**
 * Bytes of unread responses and of input on paused streams, per connection (a single response may exceed it) and in
 * total. When the total is exceeded, one connection is closed.
 */
export const unreadBytesPerConnectionMax = 64 * 1024 * 1024;
export const unreadBytesMax = 256 * 1024 * 1024;
/** Bytes added to the size of each queued message to account for the objects that hold it in memory. */
export const waitingMessageBytes = 256;
/** Timeout for a client that stops reading a large response. */
export const responseStallMsMax = 60_000;
/** Bytes of a large response encoded at a time. */
export const responsePartBytes = 64 * 1024;
/** A socket read of this size suggests that more is waiting. Only then may reading pause in favor of other work. */
export const largeChunkBytesMin = 16 * 1024;
/** Bytes read from one peer connection per event loop iteration. Node would read up to 2 MiB. */
export const peerReadBytesPerIterationMax = 512 * 1024;
/**
 * Size of the keys and values in the response to a write, and to a read, including the overhead per key that the
 * storage quota charges. The quota alone does not bound it, because a txn can request the same range many times.
 */
export const responseBytesMax = 640 * 1024 * 1024;
export const readBytesMax = 2 ** 31 - 1;
/** Length of one JSON response or stream message. V8 strings are limited to 2^29 characters. */
export const jsonResponseCharsMax = 250_000_000;
/** Request line and headers of an HTTP/1.1 request. */
export const httpHeaderBytesMax = 16 * 1024;
/** Header fields of an HTTP/1.1 request. A short field takes many times its length in memory. */
export const httpHeaderFieldsMax = 100;

/** Unacknowledged payload bytes to one follower. A single larger entry is sent on its own. */
export const appendBytesInFlightMax = 16 * 1024 * 1024;
/** Entry payload bytes per WAL write. Copying and checksumming this much takes about 4 ms. */
export const walWriteBytesMax = 2 * 1024 * 1024;
/** Messages that Raft holds until a write is on disk; beyond it the oldest are dropped, as on a lossy network. */
export const heldMessagesMax = 1_024;

/**
 * Records read from the backend at a time. The LevelDB binding creates their buffers synchronously, at 3 to 10 µs per
 * record.
 */
export const backendScanRecordsMax = 250;
/** Work per turn when loading a received snapshot. The unit is the cost of loading one small record. */
export const snapshotStepsPerTurnMax = 500;
/** Delay before retrying a failed snapshot transfer, because each attempt opens the backend. */
export const snapshotRetryMs = 500;
/** That delay doubles with each further failure, up to this. */
export const snapshotRetryMsMax = 30_000;
/** Received snapshot bytes written in one synced batch to the temporary backend that holds them until installation. */
export const snapshotStageBytesMax = 4 * 1024 * 1024;
/**
 * Free disk space reserved for deletes, revokes and expiry. It fits the next WAL segment (16 MiB), the current and next
 * backend write (about 1 MiB each), and the temporary output of a LevelDB compaction (26 MiB).
 */
export const diskReserveBytes = 64 * 1024 * 1024;
/** How long there must be room to spare before a shortage of disk space or memory, or a full quota's alarm, ends. */
export const shortageEndMs = 5_000;
/** Elements of one list in a peer message: bounds the memory that a small frame can make a member allocate. */
export const peerListElementsMax = 1024 * 1024;
/** The longest interval between HTTP/2 pings. It keeps idle watches within the timeouts of proxies. */
export const grpcPingMsMax = 60_000;
/** etcd's defaults for --grpc-keepalive-interval and --grpc-keepalive-timeout. A paused client keeps its connection. */
export const grpcKeepaliveDefaults = { intervalMs: 7_200_000, timeoutMs: 20_000 } as const;

/** Length of a JSON body relative to its binary message: base64, names and white space make it longer. */
export const jsonBytesPerMessageByteMax = 2;
/** Nested braces and brackets of a JSON body, as in Go's encoding/json. */
export const jsonDepthMax = 10_000;
/** Active alarms. etcd has no limit, and accepts an alarm for any member id. */
export const alarmsMax = 256;
/** Concurrent snapshot downloads. Each holds a read snapshot of the backend, which pins LevelDB's old files. */
export const snapshotStreamsMax = 2;
/** A snapshot stream ends if its client reads nothing for this long. */
export const snapshotStallMsMax = 60_000;
