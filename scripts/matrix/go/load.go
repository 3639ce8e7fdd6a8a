// The load of one client: a flood of one kind of call, or a moderate mix.
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

type load struct {
	*clientv3.Client
	started           chan struct{}
	succeeded, failed atomic.Int64
	lostSessions      atomic.Int64
	loggedErrors      sync.Map
	// The mutex guards the fields below.
	mutex       sync.Mutex
	slowestCall time.Duration
	// When the abandoned lease was granted and when it expired; zero if that has not happened.
	abandonedAt, expiredAt time.Time
}

const ttlSeconds = 5

func runLoad(endpoints []string, kind string) {
	l := &load{Client: connect(clientv3.Config{Endpoints: endpoints}), started: make(chan struct{})}
	loads[kind](l)
	report(map[string]any{})
	awaitLine()
	if kind == "compare" {
		l.abandonLease()
	}
	close(l.started)
	awaitLine()
	// The first large call may still be running, even if others have failed: of concurrent compactions, those that were
	// overtaken fail at once, and the rest wait for the whole removal.
	for end := time.Now().Add(time.Minute); l.succeeded.Load() == 0 && time.Now().Before(end); {
		time.Sleep(100 * time.Millisecond)
	}
	report(map[string]any{
		"succeeded": l.succeeded.Load(),
		"failed":    l.failed.Load(),
		"lost":      l.lostSessions.Load(),
		"abandoned": l.abandonedReport(),
	})
}

// Keeps a session whose renewals share their connections with the load.
func (l *load) holdSession() {
	session := must(concurrency.NewSession(l.Client, concurrency.WithTTL(ttlSeconds)))
	go func() {
		<-session.Done()
		log.Print("the load lost its own session")
		l.lostSessions.Add(1)
	}()
}

// Grants a lease that nobody renews, and watches its key.
func (l *load) abandonLease() {
	lease := must(l.Grant(ctx, ttlSeconds)).ID
	l.abandonedAt = time.Now()
	put := must(l.Put(ctx, "abandoned", "", clientv3.WithLease(lease)))
	events := l.Watch(ctx, "abandoned", clientv3.WithRev(put.Header.Revision+1))
	go func() {
		for response := range events {
			if len(response.Events) > 0 {
				l.mutex.Lock()
				l.expiredAt = time.Now()
				l.mutex.Unlock()
			}
		}
	}()
}

func (l *load) abandonedReport() map[string]any {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.abandonedAt.IsZero() {
		return nil
	}
	end := l.expiredAt
	if end.IsZero() {
		end = time.Now()
	}
	return map[string]any{
		"ttlMs":         ttlSeconds * 1000,
		"hasExpired":    !l.expiredAt.IsZero(),
		"lifetimeMs":    end.Sub(l.abandonedAt).Milliseconds(),
		"slowestCallMs": l.slowestCall.Milliseconds(),
	}
}

// Each function prepares its data and schedules its calls.
var loads = map[string]func(l *load){
	"put":       func(l *load) { l.repeat(3000, l.put(8_000)) },
	"large-put": func(l *load) { l.repeat(200, l.put(1_000_000)) },
	"large-put-session": func(l *load) {
		l.holdSession()
		l.repeat(200, l.put(1_000_000))
	},
	"txn": func(l *load) {
		ops := puts(0, 128)
		l.repeat(3000, func() error { return errorOf(l.Txn(ctx).Then(ops...).Commit()) })
	},
	"compare": func(l *load) {
		l.fill(200_000)
		unchanged := clientv3.Compare(clientv3.ModRevision("load/"), "<", 1_000_000_000).WithPrefix()
		l.repeat(16, func() error { return errorOf(l.Txn(ctx).If(unchanged).Then(clientv3.OpPut("compared", "")).Commit()) })
	},
	// Up to 32 Mbit/s at each member.
	"replicate": func(l *load) { l.putAtEachMember(8, 200*time.Millisecond) },
	// Up to 11 Mbit/s at each member, so that a backlog grows slowly and appends stay small.
	"replicate-steady": func(l *load) { l.putAtEachMember(1, 70*time.Millisecond) },
	"range": func(l *load) {
		l.fill(10_000)
		l.repeat(3000, func() error { return errorOf(l.Get(ctx, "load/0")) })
		l.repeat(200, func() error { return errorOf(l.Get(ctx, "load/", clientv3.WithPrefix())) })
	},
	"delete": func(l *load) {
		l.fill(1_000_000)
		l.once(func() error { return errorOf(l.Delete(ctx, "load/", clientv3.WithPrefix())) })
	},
	"revoke": func(l *load) {
		lease := must(l.Grant(ctx, 3600)).ID
		l.fill(200_000, clientv3.WithLease(lease))
		l.once(func() error { return errorOf(l.Revoke(ctx, lease)) })
	},
	"compact": func(l *load) {
		l.fill(100_000)
		l.fill(100_000)
		l.repeat(100, l.compact)
	},
	"lease": func(l *load) {
		l.repeat(3000, l.grantAndInspect)
		l.repeat(20, func() error { return errorOf(l.Leases(ctx)) })
	},
	"keep-alive": func(l *load) {
		lease := must(l.Grant(ctx, 3600)).ID
		l.repeat(100, func() error { return l.renewWithoutPause(lease) })
	},
	"watch": func(l *load) {
		l.repeat(100, l.leakWatchers)
		l.repeat(1, l.put(100))
	},
	"lock": func(l *load) { l.repeat(3000, l.lockAndRelease) },
	"maintenance": func(l *load) {
		l.fill(50_000)
		remote := pb.NewMaintenanceClient(l.ActiveConnection())
		l.repeat(500, func() error { return errorOf(remote.Status(ctx, &pb.StatusRequest{})) })
		l.repeat(500, func() error { return errorOf(l.MemberList(ctx)) })
		l.repeat(50, func() error { return errorOf(remote.HashKV(ctx, &pb.HashKVRequest{})) })
		l.repeat(10, func() error { return errorOf(remote.Defragment(ctx, &pb.DefragmentRequest{})) })
		l.repeat(10, l.snapshot)
	},
	"connect": func(l *load) {
		for _, endpoint := range l.Endpoints() {
			l.repeat(10, func() error { return leakConnection(endpoint) })
		}
	},
	"healthy": func(l *load) {
		l.fill(100)
		l.repeat(10, paced(100*time.Millisecond, l.put(1000)))
		l.repeat(5, paced(100*time.Millisecond, func() error { return errorOf(l.Get(ctx, "load/", clientv3.WithPrefix())) }))
		l.repeat(2, paced(100*time.Millisecond, l.grantAndInspect))
		l.repeat(2, paced(100*time.Millisecond, l.lockAndRelease))
		l.repeat(1, paced(time.Minute, l.compact))
	},
}

func (l *load) once(call func() error) {
	go func() {
		<-l.started
		l.count(call())
	}()
}

// Keeps this many calls in flight until the program ends.
func (l *load) repeat(inFlight int, call func() error) {
	for range inFlight {
		go func() {
			<-l.started
			for {
				if !l.count(l.timed(call)) {
					time.Sleep(100 * time.Millisecond)
				}
			}
		}()
	}
}

func (l *load) timed(call func() error) error {
	start := time.Now()
	err := call()
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.slowestCall = max(l.slowestCall, time.Since(start))
	return err
}

// Counts a result and returns whether it is a success.
func (l *load) count(err error) bool {
	if err == nil {
		l.succeeded.Add(1)
		return true
	}
	l.failed.Add(1)
	if _, logged := l.loggedErrors.LoadOrStore(err.Error(), true); !logged {
		log.Print(err)
	}
	return false
}

func (l *load) fill(keys int, options ...clientv3.OpOption) {
	const writers, batch = 16, 100
	var done sync.WaitGroup
	for writer := range writers {
		done.Go(func() {
			for first := writer * batch; first < keys; first += writers * batch {
				must(l.Txn(ctx).Then(puts(first, batch, options...)...).Commit())
			}
		})
	}
	done.Wait()
}

func (l *load) put(bytes int) func() error {
	value := strings.Repeat("x", bytes)
	return func() error { return errorOf(l.Put(ctx, "load/0", value)) }
}

// Each member has its own writers, so that a slow member does not slow down the others' load.
func (l *load) putAtEachMember(writers int, pause time.Duration) {
	value := strings.Repeat("x", 100_000)
	for _, endpoint := range l.Endpoints() {
		client := connect(clientv3.Config{Endpoints: []string{endpoint}})
		l.repeat(writers, paced(pause, func() error { return errorOf(client.Put(ctx, "load/0", value)) }))
	}
}

func (l *load) compact() error {
	put, err := l.Put(ctx, "load/0", "")
	if err != nil {
		return err
	}
	return errorOf(l.Compact(ctx, put.Header.Revision, clientv3.WithCompactPhysical()))
}

// The lease is left to expire.
func (l *load) grantAndInspect() error {
	lease, err := l.Grant(ctx, 3)
	if err != nil {
		return err
	}
	return errorOf(l.TimeToLive(ctx, lease.ID))
}

func (l *load) lockAndRelease() error {
	lease, err := l.Grant(ctx, 60)
	if err != nil {
		return err
	}
	// Count the grant separately, because an overloaded server may complete no lock request.
	l.count(nil)
	_, err = v3lockpb.NewLockClient(l.ActiveConnection()).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: int64(lease.ID)})
	return errors.Join(err, errorOf(l.Revoke(ctx, lease.ID)))
}

func (l *load) snapshot() error {
	snapshot, err := l.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	defer snapshot.Snapshot.Close()
	return errorOf(io.Copy(io.Discard, snapshot.Snapshot))
}

func (l *load) renewWithoutPause(lease clientv3.LeaseID) error {
	stream, err := pb.NewLeaseClient(l.ActiveConnection()).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	go func() {
		for l.count(errorOf(stream.Recv())) {
		}
	}()
	for err == nil {
		err = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease)})
	}
	return err
}

// Creates watchers on one stream, each after the previous one is confirmed, and cancels none.
func (l *load) leakWatchers() error {
	stream, err := pb.NewWatchClient(l.ActiveConnection()).Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("load/0")}}}
	for err = stream.Send(create); err == nil; {
		var response *pb.WatchResponse
		if response, err = stream.Recv(); err != nil || !response.Created {
			continue
		}
		if response.Canceled {
			l.count(errors.New(response.CancelReason))
		} else {
			l.count(nil)
		}
		err = stream.Send(create)
	}
	return err
}

// Opens an HTTP/2 connection and keeps it until the member closes it.
func leakConnection(endpoint string) error {
	const prefaceAndSettings = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	conn, err := net.Dial("tcp", endpoint)
	if err != nil {
		return err
	}
	err = errors.Join(errorOf(io.WriteString(conn, prefaceAndSettings)), errorOf(conn.Read(make([]byte, 1))))
	go func() {
		defer conn.Close()
		io.Copy(io.Discard, conn)
	}()
	return err
}

func puts(first, count int, options ...clientv3.OpOption) []clientv3.Op {
	ops := make([]clientv3.Op, count)
	for i := range ops {
		ops[i] = clientv3.OpPut(fmt.Sprint("load/", first+i), "0123456789", options...)
	}
	return ops
}

func paced(pause time.Duration, call func() error) func() error {
	return func() error {
		time.Sleep(pause)
		return call()
	}
}

func errorOf[T any](_ T, err error) error {
	return err
}
