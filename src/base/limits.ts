/**
 * The limits that users meet, and those that several files share, each with its unit in the name. A test reaches each.
 */

/** Payload bytes of one Raft entry; a turn with more makes several entries. */
export const entryPayloadBytesMax = 1024 * 1024;
/** Bytes of uncommitted entries a leader keeps before it replies `busy`: the largest request and others beside it. */
export const uncommittedBytesMax = 128 * 1024 * 1024;
/** Entry payload bytes in one append message. */
export const appendBytesMax = 1024 * 1024;
/** Followers learn a higher commit index with the next append, or after this long. Those with waiting clients learn it at once. */
export const commitNoticeMsMax = 1;
/** Unanswered appends to one follower. */
export const appendsInFlightMax = 256;
/**
 * Committed payload bytes applied in one turn, unless a single entry is larger; the rest waits for the next turn. This is enough to expire
 * a thousand leases, which takes some 5 ms of CPU. Nothing else runs meanwhile, and members that share cores take two to four times as
 * long.
 */
export const applyBytesPerTurnMax = 16 * 1024;
/** Payload bytes of one entry with the leader's own commands, unless a single command is larger: an entry is applied in one turn. */
export const dutyEntryBytesMax = 16 * 1024;
/** Payload bytes of decoded entries that a follower keeps until they are committed; entries beyond it are decoded again. */
export const decodedBytesMax = 8 * 1024 * 1024;
/** A turn waits while each further poll of the sockets brings more inputs, up to this many polls and this long. */
export const turnLooksMax = 4;
export const turnGatherMsMax = 1;
/**
 * After the leader replies, clients' commands wait for the ones likely to follow: up to this long, for this many turns (as clocks may
 * stand still) and until this many have come; and only if the reply is no older than the last limit.
 */
export const gatherMsMax = 1;
export const gatherTurnsMax = 100;
export const gatherCommandsMax = 64;
export const gatherFreshMsMax = 4;
/** Work handled in one turn: a renewal is one, a command several. */
export const inputsPerTurnMax = 2_000;
/** Entries kept behind the image's applied index, so that a slightly lagging member needs no snapshot. */
export const logTrailingEntriesMax = 10_000;
/** Their payload bytes: all members keep them in memory, and read them at startup. */
export const logTrailingBytesMax = 24 * 1024 * 1024;
/** Log kept by a member that waits for an image, and by a leader for one that is behind, at most: payload bytes, and entries. */
export const logWaitingBytesMax = 256 * 1024 * 1024;
export const logWaitingEntriesMax = 1_000_000;

/** Interval between comparisons of members' states: while entries are applied or a reply is missing, and while the cluster is idle. */
export const compareEveryMs = 5_000;
export const compareIdleMs = 60_000;
/** A new leader whose state no other member compares sends its image after this long all the same. */
export const lendUncomparedMs = 2_000;
/** Interval between a member's checks of the keys in its memory, and versions checked per heartbeat interval: a million take minutes. */
export const recountEveryMs = 600_000;
export const recountVersionsMax = 500;
/** Interval between log lines about states that differ without a majority. */
export const disputeEveryMs = 60_000;

/** A client's request, as etcd's --max-request-bytes, and the largest value of that flag. */
export const requestBytesMax = 1_572_864;
export const requestBytesLargest = 64 * 1024 * 1024;
/** Bytes received beyond the largest request that may enter the log, so that the reply can say "too large" in etcd's words. */
export const receiveSlackBytes = 512 * 1024;
/** Operations in one list of a txn, as etcd's --max-txn-ops. */
export const txnOpsMax = 128;
/**
 * Nested txns, the outermost included. etcd allows the same depth at its default --max-txn-ops, as each level there leaves fewer operations
 * to the next. Bounds every recursion over a txn.
 */
export const txnDepthMax = 129;
/** Nested messages: each txn takes two levels, and the contents of its innermost list a few more. */
export const messageDepthMax = 2 * txnDepthMax + 4;
/** Largest TTL, as etcd's lessor (seconds). */
export const leaseTtlSecondsMax = 9_000_000_000;

/**
 * Leases alive at once; their table takes up to a gigabyte. No lease has a slot beyond it: a snapshot that names one is refused before such
 * a table is allocated.
 */
export const leasesMax = 2 ** 24;
/** Leases in one `expire`, `checkpoint` or `clear` command. */
export const leasesPerCommandMax = 1_000;
/** Keys deleted by one `expire` command, unless a single lease has more. */
export const expireKeysPerCommandMax = 4_000;
/** `expire` commands proposed and not yet applied. */
export const expireCommandsInFlightMax = 8;
/** Leases checkpointed per second. */
export const checkpointLeasesPerSecondMax = 10_000;
/** Interval between checkpoint decisions. Each covers all leases that the rate allows by then, as every entry has a fixed cost. */
export const checkpointEveryMs = 100;
/** Leases promoted in one slice of a turn. */
export const promotionSliceLeasesMax = 10_000;
/** Largest step of the lessor clock in one turn; the rest of a longer stall does not count. */
export const lessorClockStepMsMax = 250;

/** Changes that one `sweep` command examines after a compaction … */
export const sweepChangesMax = 1_000;
/** … or this many bytes of records that it removes, but at least one record. */
export const sweepBytesMax = 1024 * 1024;
/** Interval between two sweeps, which leaves most of the machine's time to other work. */
export const sweepEveryMs = 10;

/** The image is written at the latest after this long … */
export const imageFlushMsMax = 1_000;
/** … or this many bytes … */
export const imageFlushBytesMax = 1024 * 1024;
/** … and its operations are built and handed to LevelDB this many per step of the event loop, at 1 to 2 µs each. */
export const imageOpsPerStepMax = 250;

/** Requests of a member's own clients that wait for an outcome, a round or a leader. */
export const waitingRequestsMax = 100_000;
/** Bytes of commands among them. One counts a quarter of it at most, so that others may wait too. */
export const waitingBytesMax = 64 * 1024 * 1024;
/** Bytes queued to one peer before messages are dropped; one message never counts more than half of it. */
export const peerQueueBytesMax = 64 * 1024 * 1024;
/** One frame between peers. */
export const peerFrameBytesMax = 8 * 1024 * 1024;
/** A longer frame travels in parts of this size, with other frames in between. */
export const peerPartBytes = 128 * 1024;
/** One frame that is joined from parts: an entry may take twice the bytes of its request. */
export const peerJoinedBytesMax = 2 * requestBytesLargest + receiveSlackBytes;

/** Shared limit on the bytes of requests in progress or queued on one member. Each request counts 4 KiB more than its size. */
export const pendingRequestBytesMax = 320 * 1024 * 1024;
/** Received bytes that may wait on one HTTP/2 connection, for admission or on paused streams, before flow control stops the client. */
export const connectionBacklogBytesMax = 32 * 1024 * 1024;
/** Shared limit on waiting Lock and Campaign requests on one member. Each 16 KiB of a request counts as another one. */
export const lockWaitersMax = 12_500;
/** Attempts to remove the key of a cancelled call from a queue, an election timeout apart; after that its lease must end it. */
export const queueLeaveAttemptsMax = 5;

/** Watchers per stream. */
export const watchersPerStreamMax = 10_000;
/** Shared limit on watchers on one member. Each KiB of a watcher's keys counts as another one. */
export const watchersMax = 250_000;
/** Encoded event bytes that the transport has not taken, per watch stream, before the stream is paused. */
export const watchStreamBufferBytesMax = 4 * 1024 * 1024;

/** Shared limit on client connections; lower if the process may open fewer files. */
export const connectionsMax = 20_000;
/** Concurrent streams per connection: the default of --max-concurrent-streams. */
export const streamsPerConnectionMax = 10_000;
/** Shared limit on HTTP/2 streams per client port. An idle stream takes about 6 KB of memory. */
export const streamsMax = 100_000;
/** A stream counts against that limit once for each this many bytes of request headers. */
export const streamHeaderBytes = 2_048;
/** Commands forwarded by followers that a leader holds before it proposes them. */
export const forwardedCommandsMax = 100_000;
/** Bytes of these commands, counted like those above. */
export const forwardedBytesMax = 64 * 1024 * 1024;
/** Received batches that a leader remembers per follower; it ignores later copies of older ones. */
export const forwardBatchesRememberedMax = 1_024;

/** Revisions read in one pull of a watcher; a longer history takes several pulls. */
export const watchRevisionsPerPullMax = 4_096;

/**
 * Size of one segment file of the log. 16 MiB, because a fresh member fills two of them with zeros at its first start, three members may
 * share one machine, and the log is dropped in whole segments; rolling over costs two extra syncs per segment.
 */
export const walSegmentBytes = 16 * 1024 * 1024;
/** Zeros written and synced at a time while a segment is created: the log's own sync waits for no more than this. */
export const walFillBytes = 512 * 1024;

/** Connections on the peer port; beyond it, the oldest with an unfinished handshake is closed. */
export const peerConnectionsMax = 256;
/** Unidentified ones among them per address; beyond it, the oldest of that address is closed. */
export const peerStrangersPerAddressMax = 32;
/** The first frame each way: all that a member reads from an unidentified peer. */
export const peerFirstFrameBytesMax = 1024;
/** From connection to a finished handshake. */
export const peerHandshakeMsMax = 5_000;
/** Bytes queued to a disconnected peer. */
export const peerConnectingBytesMax = 1024 * 1024;
/** Bytes handed to one peer socket and not yet taken by the kernel; the rest waits in our own queue. */
export const peerSocketBytesMax = 256 * 1024;
/** Payload bytes of one frame of a snapshot stream, unless a single record is larger. */
export const snapshotFrameBytesMax = 256 * 1024;

/** `clear` commands proposed and not yet applied. */
export const clearCommandsInFlightMax = 64;
/** Slots that one turn moves or examines in a timing wheel; the next turn follows at once and continues. */
export const leaseMovesPerTurnMax = 20_000;
/** Slots examined in one search for the next deadline; a longer search is left to the tick. */
export const deadlineLooksMax = 64;

/** Unanswered keep-alives of one stream before reading from it pauses. */
export const keepAlivesPerStreamMax = 10_000;
/** Leases named in one message of our own keep-alive stream, in either direction. */
export const leasesPerKeepAliveMax = 1_000;
/** Approximate bytes returned by one pull of a watcher; a stream with many lagging watchers serves them in turns of this size. */
export const watchPullBytesMax = 256 * 1024;
/** Pulls of all watch streams in a row before other work gets the event loop. */
export const watchPullsPerTurnMax = 64;
/** Default interval of progress notices to idle watchers that request them, and the shortest one. */
export const watchProgressMsDefault = 600_000;
export const watchProgressMsMin = 100;
/** A longer run of events is read and encoded for each watcher separately, because the last run stays in memory until the next. */
export const watchRunBytesMax = 1024 * 1024;
/** Bytes of encoded events cached for other watchers of the same events. */
export const watchEventBytesKeptMax = 8 * 1024 * 1024;
/** From connection to the first complete request (HTTP/1.1), or to preface and settings (HTTP/2). */
export const firstRequestMsMax = 10_000;
/**
 * Idle time of an HTTP/1.1 connection between requests; time for a request from head to answer, and for an answer that its client does not
 * read.
 */
export const httpIdleMsMax = 130_000;
export const httpRequestMsMax = 60_000;
/** Time to finish an answer after an HTTP/1.1 client closes its sending side: it may be gone. */
export const httpHalfClosedMsMax = 5_000;
/** Idle time of an HTTP/2 connection without streams, and the time its client has to answer a GOAWAY. */
export const grpcIdleMsMax = 300_000;
export const grpcGoodbyeMsMax = 2_000;
/** Bytes a client may send on one stream, and on a whole connection, before the first are read. */
export const streamWindowBytes = 256 * 1024;
export const connectionWindowBytes = 4 * 1024 * 1024;
/** Header fields of a request as HPACK counts them, unpacked; one packed header block, and the frames it may span. */
export const headerListBytesMax = 64 * 1024;
export const headerBlockBytesMax = 64 * 1024;
export const continuationsMax = 64;
/** Frames per second without a request on one HTTP/2 connection; a request or reply in between starts the count anew. */
export const idleFramesPerSecondMax = 10_000;
/** SETTINGS frames per second on one HTTP/2 connection. */
export const settingsPerSecondMax = 100;
/** Calls a client may cancel before any reply to them: at once, and additionally per second. */
export const callsGivenUpMax = 10_000;
export const callsGivenUpPerSecondMax = 1_000;
/** Unread answers to PING, SETTINGS and the like on one HTTP/2 connection: as many as one read can cause. */
export const controlBytesMax = 96 * 1024;
/** Bytes handed to a client's socket and not taken by the kernel; further answers wait in their own streams. */
export const clientSocketBytesMax = 256 * 1024;
/** Bytes of a status text on the wire. */
export const statusTextBytesMax = 4_096;
/** The same for a client whose unread answers leave no room for more. */
export const statusTextCrampedBytesMax = 256;
/**
 * Bytes of unread answers and incomplete requests: of one connection, unless it is a single answer, and of all connections; beyond the
 * latter one connection is closed.
 */
export const unreadBytesPerConnectionMax = 64 * 1024 * 1024;
export const unreadBytesMax = 256 * 1024 * 1024;
/** Memory charged for a waiting message besides its bytes: its place in two lists, a view of memory and, mostly, the memory behind it. */
export const waitingMessageBytes = 256;
/** A client may read nothing of a long answer for this long. */
export const answerStallMsMax = 60_000;
/** Bytes of a long answer encoded at a time. */
export const answerPartBytes = 64 * 1024;
/** Bytes of unary answers encoded in a row before other work gets the event loop; a single answer may be larger. */
export const answerBytesPerTurnMax = 128 * 1024;
/** Reads in a row, as the size of an answer is unknown until it is built. */
export const readsPerTurnMax = 64;
/** Keys and values in the answer to a command, or to a read, counted as in the quota: a txn may ask for the same again and again. */
export const answerBytesMax = 640 * 1024 * 1024;
export const readBytesMax = 2 ** 31 - 1;
/** Characters of one answer, or of one message of a stream, as JSON: V8 has no string of more than 2^29. */
export const jsonAnswerCharsMax = 250_000_000;
/** Head of an HTTP/1.1 request. */
export const httpHeadBytesMax = 16 * 1024;

/** Unanswered payload bytes to one follower; a single larger entry still goes alone. */
export const appendBytesInFlightMax = 16 * 1024 * 1024;
/** Entry payload bytes in one write of the log, which one turn copies and sums up in some 4 ms; the rest goes with the next one. */
export const walWriteBytesMax = 2 * 1024 * 1024;
/** Messages the Raft core holds until a write is on disk; beyond it the oldest are dropped, as on a lossy network. */
export const heldMessagesMax = 1_024;

/** Records read from the image at a time: LevelDB's binding makes their buffers in one step, at 3 to 10 µs a record. */
export const imageScanRecordsMax = 250;
/** Work, counted in small records, that one turn does to load the state of a received snapshot. */
export const snapshotStepsPerTurnMax = 500;
/** Pause after a failed snapshot transfer: each attempt opens the image. */
export const snapshotRetryMs = 500;
/** Received snapshot bytes that are written to the staged image as one synced batch. */
export const snapshotStageBytesMax = 4 * 1024 * 1024;
/**
 * Free disk space reserved for deletes, revokes and expiry. It fits, at once, the log's next segment (16 MiB), the image's current write
 * and the next (some 1 MiB each), and the tables that LevelDB writes before it deletes those they replace (26 MiB).
 */
export const diskReserveBytes = 64 * 1024 * 1024;
/**
 * Time a disk may be down to its reserve before its member raises an alarm for the cluster; at half of the reserve it does so at once.
 * Until then only this member refuses growth, and it drops the log kept for slow followers, which often frees enough.
 */
export const diskLowMsMax = 1_000;
/** Elements of one list in a peer message: bounds the memory that a small frame can make a member allocate. */
export const peerListElementsMax = 1024 * 1024;
/** Interval between pings of an HTTP/2 connection, and the timeout of their answers, after which it is closed. */
export const grpcPingMs = 60_000;
export const grpcPingAnswerMsMax = 10_000;

/** Length of a JSON body relative to its binary message: base64, names and white space make it longer. */
export const jsonBytesPerMessageByteMax = 2;
/** Shared limit on the bytes of incomplete JSON bodies per client port. */
export const jsonBodiesBytesMax = 80 * 1024 * 1024;
/** Nested braces and brackets of a JSON body, as in Go's encoding/json. */
export const jsonDepthMax = 10_000;
/** Alarms raised at once. etcd has no limit, and raises one for any member id that a client names. */
export const alarmsMax = 256;
/** Snapshots sent to clients at once: each holds a snapshot of the image, for which LevelDB keeps old files. */
export const snapshotStreamsMax = 2;
/** A snapshot stream ends if its client reads nothing for this long. */
export const snapshotStallMsMax = 60_000;
