// Workloads that use clientv3's concurrency package, as applications do.
package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
)

const (
	sessionTTLSeconds = 10
	renewalInterval   = sessionTTLSeconds * time.Second / 3
	lockHoldTime      = 5 * time.Millisecond
)

// Holds one session per connection, and measures the renewals that clientv3 sends for them.
func holdSessions(spec loadSpec, m *meter, all connections) {
	callAll(len(all), len(all), func(n int) {
		// Independent processes do not renew at the same time.
		time.Sleep(rand.N(renewalInterval))
		session, err := concurrency.NewSession(all[n], concurrency.WithTTL(sessionTTLSeconds))
		must(err)
		go func() {
			<-session.Done()
			m.done(time.Now(), errors.New("a session expired"))
		}()
	})
	time.Sleep(seconds(spec.WarmSeconds))
	m.begin()
	time.Sleep(seconds(spec.Seconds))
	m.end()
}

// A stream with one request in flight, whose latency it records.
type timedStream struct {
	grpc.ClientStream
	meter *meter
	sent  atomic.Value
}

func (m *meter) timeStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	return &timedStream{ClientStream: stream, meter: m}, err
}

func (s *timedStream) SendMsg(request any) error {
	s.sent.Store(time.Now())
	return s.ClientStream.SendMsg(request)
}

func (s *timedStream) RecvMsg(response any) error {
	err := s.ClientStream.RecvMsg(response)
	sent, _ := s.sent.Load().(time.Time)
	s.meter.done(sent, err)
	return err
}

// Measures the time from one holder's call of Unlock until the next holder's Lock returns.
func handOffLock(spec loadSpec, m *meter, all connections) {
	mutexes := make([]*concurrency.Mutex, spec.Clients)
	for n := range mutexes {
		session, err := concurrency.NewSession(all.pick(n))
		must(err)
		mutexes[n] = concurrency.NewMutex(session, prefix+"lock")
	}
	var unlocked atomic.Pointer[time.Time]
	m.closedLoop(spec, func(client int) {
		must(mutexes[client].Lock(ctx))
		if since := unlocked.Load(); since != nil {
			m.done(*since, nil)
		}
		time.Sleep(lockHoldTime)
		now := time.Now()
		unlocked.Store(&now)
		must(mutexes[client].Unlock(ctx))
	})
}
