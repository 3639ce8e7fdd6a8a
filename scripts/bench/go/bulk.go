// Workloads with very many leases or keys.
package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	setupConcurrency  = 128
	putsPerTxn        = 64
	renewalStreams    = 16
	renewalsPerStream = 64
	expiryTimeout     = 2 * time.Minute
)

var errShortTTL = errors.New("leases ended before they were renewed: use a longer --ttl")

// Creates leases without keys, and keys of 20 bytes with values of 100.
func fill(spec loadSpec, all connections) {
	grantAll(spec, all)
	value := strings.Repeat("v", 100)
	putAll(all, spec.Keys, func(n int) clientv3.Op { return clientv3.OpPut(fmt.Sprintf("bench/key/%010d", n), value) })
}

func grantAll(spec loadSpec, all connections) []clientv3.LeaseID {
	ids := make([]clientv3.LeaseID, spec.Leases)
	callAll(len(ids), setupConcurrency, func(n int) {
		granted, err := all.pick(n).Grant(ctx, spec.TTLSeconds)
		must(err)
		ids[n] = granted.ID
	})
	return ids
}

func putAll(all connections, count int, put func(n int) clientv3.Op) {
	callAll((count+putsPerTxn-1)/putsPerTxn, setupConcurrency, func(txn int) {
		var puts []clientv3.Op
		for n := txn * putsPerTxn; n < min(count, (txn+1)*putsPerTxn); n++ {
			puts = append(puts, put(n))
		}
		_, err := all.pick(txn).Txn(ctx).Then(puts...).Commit()
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			err = errShortTTL
		}
		must(err)
	})
}

type expiryDelays struct {
	Early        int   `json:"early"`
	LateMsMedian int64 `json:"lateMsMedian"`
	LateMsMax    int64 `json:"lateMsMax"`
	RenewalMs    int64 `json:"renewalMs"`
}

// Grants leases with a key each, renews them all at once, and times the deletion of each key.
func expireTogether(spec loadSpec, all connections) (result expiryDelays) {
	ids := grantAll(spec, all)
	putAll(all, len(ids), func(n int) clientv3.Op {
		return clientv3.OpPut(prefix+strconv.Itoa(n), "x", clientv3.WithLease(ids[n]))
	})
	ttl := time.Duration(spec.TTLSeconds) * time.Second
	watchCtx, cancel := context.WithTimeout(ctx, ttl+expiryTimeout)
	defer cancel()
	deletions := all[0].Watch(watchCtx, prefix, clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithCreatedNotify())
	<-deletions
	started := time.Now()
	sent, received := renewAll(all, ids)
	result.RenewalMs = time.Since(started).Milliseconds()

	var lateMs []int64
	isDeleted := make([]bool, len(ids))
	for len(lateMs) < len(ids) {
		response, isOpen := <-deletions
		now := time.Now()
		if !isOpen {
			must(fmt.Errorf("%d leases did not expire", len(ids)-len(lateMs)))
		}
		for _, event := range response.Events {
			n, err := strconv.Atoi(string(event.Kv.Key[len(prefix):]))
			must(err)
			if isDeleted[n] {
				must(fmt.Errorf("the key of lease %d was deleted twice", n))
			}
			isDeleted[n] = true
			if now.Sub(sent[n]) < ttl {
				result.Early++
			}
			lateMs = append(lateMs, (now.Sub(received[n]) - ttl).Milliseconds())
		}
	}
	slices.Sort(lateMs)
	result.LateMsMedian, result.LateMsMax = lateMs[len(ids)/2], lateMs[len(ids)-1]
	return result
}

// Renews each lease once on pipelined streams, and returns the time of each request and response.
func renewAll(all connections, ids []clientv3.LeaseID) (sent, received []time.Time) {
	sent, received = make([]time.Time, len(ids)), make([]time.Time, len(ids))
	callAll(renewalStreams, renewalStreams, func(first int) {
		stream, err := pb.NewLeaseClient(all.pick(first).ActiveConnection()).LeaseKeepAlive(ctx)
		must(err)
		pending := map[int64]int{}
		for next := first; next < len(ids) || len(pending) > 0; {
			for ; next < len(ids) && len(pending) < renewalsPerStream; next += renewalStreams {
				pending[int64(ids[next])], sent[next] = next, time.Now()
				must(stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(ids[next])}))
			}
			response, err := stream.Recv()
			must(err)
			if response.TTL <= 0 {
				must(errShortTTL)
			}
			received[pending[response.ID]] = time.Now()
			delete(pending, response.ID)
		}
		must(stream.CloseSend())
	})
	return sent, received
}
