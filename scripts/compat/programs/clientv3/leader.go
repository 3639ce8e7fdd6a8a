package main

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// leaderFailover checks that leases and locks survive a leader failure, and that a watch misses no acknowledged put.
func leaderFailover(client *clientv3.Client) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(15))
	if err != nil {
		emit("failed", "leader killed: session", err.Error())
		return
	}
	mutex := concurrency.NewMutex(session, "failover/lock")
	if err := mutex.Lock(ctx); err != nil {
		emit("failed", "leader killed: lock", err.Error())
		return
	}
	if _, err := client.Put(ctx, "failover/leased", "x", clientv3.WithLease(session.Lease())); err != nil {
		emit("failed", "leader killed: put", err.Error())
		return
	}
	seen := make(chan int, 100_000)
	go func() {
		for response := range client.Watch(ctx, "failover/puts", clientv3.WithCreatedNotify()) {
			for _, event := range response.Events {
				number, _ := strconv.Atoi(string(event.Kv.Value))
				seen <- number
			}
		}
		close(seen)
	}()
	time.Sleep(500 * time.Millisecond)

	// One writer runs throughout. A failed put may or may not be applied; the watch must see every acknowledged one.
	var stop atomic.Value
	acknowledged := make(chan []int)
	go func() {
		succeeded := []int{}
		for i := 0; stop.Load() == nil; i++ {
			putCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
			if _, err := client.Put(putCtx, "failover/puts", strconv.Itoa(i)); err == nil {
				succeeded = append(succeeded, i)
			}
			cancel()
			time.Sleep(5 * time.Millisecond)
		}
		acknowledged <- succeeded
	}()
	time.Sleep(500 * time.Millisecond)
	requestAction("kill the leader")
	check("leader killed: writes continue", func(ctx context.Context) (string, error) {
		for {
			putCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
			_, err := client.Put(putCtx, "failover/next", "x")
			cancel()
			if err == nil || ctx.Err() != nil {
				return "", err
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	time.Sleep(3 * time.Second)
	requestAction("restart the killed member")
	time.Sleep(time.Second)
	stop.Store(true)
	succeeded := <-acknowledged
	check("leader killed: the watch misses nothing", func(ctx context.Context) (string, error) {
		if len(succeeded) == 0 {
			return "", fmt.Errorf("no put was acknowledged")
		}
		for next, last := 0, -1; next < len(succeeded); {
			select {
			case number, open := <-seen:
				if !open {
					return "", fmt.Errorf("the watch ended")
				}
				if number <= last {
					return "", fmt.Errorf("received %d after %d", number, last)
				}
				if number > succeeded[next] {
					return "", fmt.Errorf("put %d was acknowledged, but the watch skipped to %d", succeeded[next], number)
				}
				if number == succeeded[next] {
					next++
				}
				last = number
			case <-ctx.Done():
				return "", fmt.Errorf("put %d was acknowledged but not received", succeeded[next])
			}
		}
		return "", nil
	})
	check("leader killed: lease and lock are held", func(ctx context.Context) (string, error) {
		select {
		case <-session.Done():
			return "", fmt.Errorf("the session ended")
		default:
		}
		response, err := client.Get(ctx, "failover/leased")
		if err != nil {
			return "", err
		}
		owner, err := client.Txn(ctx).If(mutex.IsOwner()).Commit()
		if err != nil {
			return "", err
		}
		return fmt.Sprint(len(response.Kvs), " key, owner: ", owner.Succeeded), session.Close()
	})
}
