// The workloads of ../prepare.ts, generated with etcd's Go client.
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
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const (
	ttlSeconds       = 3600
	keyCount         = 1000
	setupConcurrency = 128
	dialConcurrency  = 8
)

var (
	ctx           = context.Background()
	value         = strings.Repeat("v", 256)
	prefix        = fmt.Sprintf("bench/go.%d/", os.Getpid())
	errUnexpected = errors.New("unexpected response")
)

type connections []*clientv3.Client

func (all connections) pick(n int) *clientv3.Client { return all[n%len(all)] }

func keyAt(n int) string { return fmt.Sprintf("%s%08d", prefix, n) }

func connect(spec loadSpec, m *meter) connections {
	shared := clientv3.Config{DialTimeout: 30 * time.Second, Logger: zap.NewNop()}
	if c := spec.Credentials; c != nil {
		tls, err := transport.TLSInfo{TrustedCAFile: c.CA, CertFile: c.Cert, KeyFile: c.Key}.ClientConfig()
		must(err)
		shared.TLS, shared.Username, shared.Password = tls, c.User, c.Password
	}
	if spec.Kind == "sessions" {
		shared.DialOptions = []grpc.DialOption{grpc.WithChainStreamInterceptor(m.timeStream)}
	}
	all := make(connections, spec.Connections)
	callAll(len(all), dialConcurrency, func(n int) {
		config := shared
		config.Endpoints = []string{spec.Endpoints[n%len(spec.Endpoints)]}
		client, err := clientv3.New(config)
		must(err)
		all[n] = client
	})
	return all
}

func runLoad(spec loadSpec, m *meter) {
	all := connect(spec, m)
	switch spec.Kind {
	case "sessions":
		holdSessions(spec, m, all)
		return
	case "handOff":
		handOffLock(spec, m, all)
		return
	}
	leases := make([]clientv3.LeaseID, keyCount)
	callAll(len(leases), setupConcurrency, func(n int) {
		granted, err := all.pick(n).Grant(ctx, ttlSeconds)
		must(err)
		leases[n] = granted.ID
	})
	if spec.Kind == "range" {
		callAll(keyCount, setupConcurrency, func(n int) {
			_, err := all.pick(n).Put(ctx, keyAt(n), value)
			must(err)
		})
	}
	switch spec.Kind {
	case "keepAlive":
		runKeepAlives(spec, m, all, leases)
	case "watch":
		runWatches(spec, m, all)
	default:
		var calls atomic.Int64
		m.closedLoop(spec, func(client int) {
			n, sent := int(calls.Add(1)), time.Now()
			m.done(sent, unary(spec.Kind, all.pick(client), n, leases[n%len(leases)]))
		})
	}
}

// Sends request number n of a workload.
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
		response, err := client.Txn(ctx).If(free).Then(clientv3.OpPut(key, value, clientv3.WithLease(lease))).Else(clientv3.OpGet(key)).Commit()
		return checkResponse(err, func() bool { return response.Succeeded })
	case "range":
		response, err := client.Get(ctx, keyAt(n%keyCount))
		return checkResponse(err, func() bool { return len(response.Kvs) == 1 })
	}
	must(fmt.Errorf("the Go client has no load %s", kind))
	return nil
}

func checkResponse(err error, isValid func() bool) error {
	if err == nil && !isValid() {
		return errUnexpected
	}
	return err
}

// Keeps a fixed number of renewals in flight. It uses raw gRPC streams, because the client's KeepAlive renews only three times per TTL.
func runKeepAlives(spec loadSpec, m *meter, all connections, leases []clientv3.LeaseID) {
	renewers := make([]func(), spec.Clients)
	for n := range renewers {
		stream, err := pb.NewLeaseClient(all.pick(n).ActiveConnection()).LeaseKeepAlive(ctx)
		must(err)
		pending, next := make(chan time.Time, max(spec.Window, 1)), n
		renewers[n] = func() {
			for ; len(pending) < cap(pending); next += spec.Clients {
				pending <- time.Now()
				must(stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(leases[next%len(leases)])}))
			}
			response, err := stream.Recv()
			m.done(<-pending, checkResponse(err, func() bool { return response.TTL > 0 }))
		}
	}
	m.closedLoop(spec, func(client int) { renewers[client]() })
}

// Each delivered event is one operation. Values begin with the time at which they were sent.
func runWatches(spec loadSpec, m *meter, all connections) {
	watching, writing := all[:len(all)/2], all[len(all)/2:]
	for n := range spec.Watchers {
		responses := watching.pick(n).Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-responses
		go func() {
			for response := range responses {
				for _, event := range response.Events {
					m.done(time.Unix(0, int64(binary.BigEndian.Uint64(event.Kv.Value))), nil)
				}
			}
			m.done(time.Now(), errors.New("a watch ended"))
		}()
	}
	var puts atomic.Int64
	m.closedLoop(spec, func(client int) {
		sent := string(binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano())))
		if _, err := writing.pick(client).Put(ctx, keyAt(int(puts.Add(1))%keyCount), sent+value[len(sent):]); err != nil {
			m.done(time.Now(), err)
		}
	})
}
