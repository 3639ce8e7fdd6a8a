// The loads of ../prepared.ts, made by etcd's Go client.
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	ttlSeconds   = 3600
	keyCount     = 1000
	prefillLanes = 128
)

var (
	ctx      = context.Background()
	value    = strings.Repeat("v", 256)
	prefix   = fmt.Sprintf("bench/go.%d/", os.Getpid())
	errWrong = errors.New("a wrong answer")
)

type connections []*clientv3.Client

func (all connections) of(n int) *clientv3.Client { return all[n%len(all)] }

func keyAt(n int) string { return fmt.Sprintf("%s%08d", prefix, n) }

func etcdLoad(p part, m *meter) {
	all := make(connections, p.Connections)
	for n := range all {
		endpoints := []string{p.Endpoints[n%len(p.Endpoints)]}
		client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 10 * time.Second, Logger: zap.NewNop()})
		must(err)
		all[n] = client
	}
	leases := make([]clientv3.LeaseID, keyCount)
	callAll(len(leases), prefillLanes, func(n int) {
		granted, err := all.of(n).Grant(ctx, ttlSeconds)
		must(err)
		leases[n] = granted.ID
	})
	if p.Kind == "range" {
		callAll(keyCount, prefillLanes, func(n int) {
			_, err := all.of(n).Put(ctx, keyAt(n), value)
			must(err)
		})
	}
	switch p.Kind {
	case "keepAlive":
		keepAlives(p, m, all, leases)
	case "watch":
		watches(p, m, all)
	default:
		var calls atomic.Int64
		m.closedLoop(p, func(client int) {
			n, sent := int(calls.Add(1)), time.Now()
			m.done(sent, unary(p.Kind, all.of(client), n, leases[n%len(leases)]))
		})
	}
}

// Call number n of a load.
func unary(kind string, client *clientv3.Client, n int, lease clientv3.LeaseID) error {
	switch kind {
	case "grant":
		_, err := client.Grant(ctx, ttlSeconds)
		return err
	case "putLease":
		_, err := client.Put(ctx, keyAt(n%keyCount), value, clientv3.WithLease(lease))
		return err
	case "lock":
		key := keyAt(n)
		free := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
		answer, err := client.Txn(ctx).If(free).Then(clientv3.OpPut(key, value, clientv3.WithLease(lease))).Else(clientv3.OpGet(key)).Commit()
		return checked(err, func() bool { return answer.Succeeded })
	case "range":
		answer, err := client.Get(ctx, keyAt(n%keyCount))
		return checked(err, func() bool { return len(answer.Kvs) == 1 })
	}
	must(fmt.Errorf("the Go client has no load %s", kind))
	return nil
}

func checked(err error, isRight func() bool) error {
	if err == nil && !isRight() {
		return errWrong
	}
	return err
}

// Streams with a fixed number of pending renewals. The client's own KeepAlive sends one in a third of the TTL, so these are gRPC's.
func keepAlives(p part, m *meter, all connections, leases []clientv3.LeaseID) {
	renewers := make([]func(), p.Clients)
	for n := range renewers {
		stream, err := pb.NewLeaseClient(all.of(n).ActiveConnection()).LeaseKeepAlive(ctx)
		must(err)
		pending, next := make(chan time.Time, max(p.Window, 1)), n
		renewers[n] = func() {
			for ; len(pending) < cap(pending); next += p.Clients {
				pending <- time.Now()
				must(stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(leases[next%len(leases)])}))
			}
			answer, err := stream.Recv()
			m.done(<-pending, checked(err, func() bool { return answer.TTL > 0 }))
		}
	}
	m.closedLoop(p, func(client int) { renewers[client]() })
}

// Each delivered event is one operation. Values begin with the time at which they were sent.
func watches(p part, m *meter, all connections) {
	watching, writing := all[:len(all)/2], all[len(all)/2:]
	for n := range p.Watchers {
		answers := watching.of(n).Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-answers
		go func() {
			for answer := range answers {
				for _, event := range answer.Events {
					m.done(time.Unix(0, int64(binary.BigEndian.Uint64(event.Kv.Value))), nil)
				}
			}
			m.done(time.Now(), errors.New("a watch ended"))
		}()
	}
	var puts atomic.Int64
	m.closedLoop(p, func(client int) {
		sent := string(binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano())))
		if _, err := writing.of(client).Put(ctx, keyAt(int(puts.Add(1))%keyCount), sent+value[len(sent):]); err != nil {
			m.done(time.Now(), err)
		}
	})
}
