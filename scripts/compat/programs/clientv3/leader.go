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

// leaderDies checks that leases and locks survive the leader's death, and that a watch misses no acknowledged put.
func leaderDies(client *clientv3.Client) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(15))
	if err != nil {
		emit("failed", "leader killed: session", err.Error())
		return
	}
	mutex := concurrency.NewMutex(session, "through/lock")
	if err := mutex.Lock(ctx); err != nil {
		emit("failed", "leader killed: lock", err.Error())
		return
	}
	if _, err := client.Put(ctx, "through/leased", "x", clientv3.WithLease(session.Lease())); err != nil {
		emit("failed", "leader killed: put", err.Error())
		return
	}
	seen := make(chan int, 100_000)
	go func() {
		for answer := range client.Watch(ctx, "through/puts", clientv3.WithCreatedNotify()) {
			for _, event := range answer.Events {
				number, _ := strconv.Atoi(string(event.Kv.Value))
				seen <- number
			}
		}
		close(seen)
	}()
	time.Sleep(500 * time.Millisecond)

	// One writer runs throughout. Failed puts may have been applied or not; the watch must see acknowledged ones.
	var stop atomic.Value
	acknowledged := make(chan []int)
	go func() {
		done := []int{}
		for i := 0; stop.Load() == nil; i++ {
			one, cancel := context.WithTimeout(ctx, 10*time.Second)
			if _, err := client.Put(one, "through/puts", strconv.Itoa(i)); err == nil {
				done = append(done, i)
			}
			cancel()
			time.Sleep(5 * time.Millisecond)
		}
		acknowledged <- done
	}()
	time.Sleep(500 * time.Millisecond)
	requestAction("kill the leader")
	check("leader killed: writes continue", func(ctx context.Context) (string, error) {
		for {
			one, cancel := context.WithTimeout(ctx, 10*time.Second)
			_, err := client.Put(one, "through/next", "x")
			cancel()
			if err == nil || ctx.Err() != nil {
				return "", err
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	time.Sleep(3 * time.Second)
	requestAction("start it again")
	time.Sleep(time.Second)
	stop.Store(true)
	done := <-acknowledged
	check("leader killed: the watch misses nothing", func(ctx context.Context) (string, error) {
		if len(done) == 0 {
			return "", fmt.Errorf("no put was acknowledged")
		}
		for next, last := 0, -1; next < len(done); {
			select {
			case number, open := <-seen:
				if !open {
					return "", fmt.Errorf("the watch ended")
				}
				if number <= last {
					return "", fmt.Errorf("%d came after %d", number, last)
				}
				if number > done[next] {
					return "", fmt.Errorf("put %d was acknowledged, and %d came in its place", done[next], number)
				}
				if number == done[next] {
					next++
				}
				last = number
			case <-ctx.Done():
				return "", fmt.Errorf("put %d was acknowledged and not seen", done[next])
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
		got, err := client.Get(ctx, "through/leased")
		if err != nil {
			return "", err
		}
		owner, err := client.Txn(ctx).If(mutex.IsOwner()).Commit()
		if err != nil {
			return "", err
		}
		return fmt.Sprint(len(got.Kvs), " key, owner: ", owner.Succeeded), session.Close()
	})
}
