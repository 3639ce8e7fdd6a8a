package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

// mutex tests mutual exclusion among six clients, the order of waiters, and the failure of a holder.
func mutex(s *scenario) {
	holders, holdersMax, count := 0, 0, 0
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i := 0; i < 6; i++ {
		sess, err := concurrency.NewSession(s.client, concurrency.WithTTL(10))
		s.must(err)
		m := concurrency.NewMutex(sess, s.prefix+"lock")
		wg.Add(1)
		go func() {
			defer wg.Done()
			for round := 0; round < 5; round++ {
				s.must(m.Lock(context.Background()))
				mu.Lock()
				holders++
				if holders > holdersMax {
					holdersMax = holders
				}
				mu.Unlock()
				response, err := s.client.Txn(context.Background()).If(m.IsOwner()).Then(clientv3.OpPut(s.prefix+"fenced", "x")).Commit()
				s.must(err)
				if response.Succeeded {
					count++
				}
				mu.Lock()
				holders--
				mu.Unlock()
				s.must(m.Unlock(context.Background()))
			}
			s.must(sess.Close())
		}()
	}
	wg.Wait()
	s.record("%d acquisitions, at most %d at a time; remaining: %q", count, holdersMax, s.keys("lock"))

	expiring, err := concurrency.NewSession(s.client, concurrency.WithTTL(2))
	s.must(err)
	s.must(concurrency.NewMutex(expiring, s.prefix+"lock").Lock(context.Background()))
	queue := make(chan string, 3)
	wg.Add(3)
	for i := 0; i < 3; i++ {
		waiting, err := concurrency.NewSession(s.client, concurrency.WithTTL(10))
		s.must(err)
		name := fmt.Sprint("waiter ", i)
		m := concurrency.NewMutex(waiting, s.prefix+"lock")
		go func() {
			s.must(m.Lock(context.Background()))
			queue <- name
			s.must(m.Unlock(context.Background()))
			wg.Done()
		}()
		s.eventually("the waiter is queued", func() bool { return len(s.get("lock", clientv3.WithPrefix()).Kvs) == i+2 })
	}
	ctx, cancel := withTimeout(300 * time.Millisecond)
	timedOut, err := concurrency.NewSession(s.client, concurrency.WithTTL(10))
	s.must(err)
	s.record("with a deadline: %v", concurrency.NewMutex(timedOut, s.prefix+"lock").Lock(ctx))
	cancel()
	// If the deadline passes while the key is being created, the key remains until the session ends.
	s.must(timedOut.Close())
	expiring.Orphan()
	s.record("after the holder's session expired: %s, %s, %s", <-queue, <-queue, <-queue)
	wg.Wait()
	s.eventually("the queue is empty", func() bool { return s.keys("lock") == "" })
}

// election tests the order of candidates, proclaiming and resigning.
func election(s *scenario) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	newCandidate := func(ttl int) (*concurrency.Session, *concurrency.Election) {
		sess, err := concurrency.NewSession(s.client, concurrency.WithTTL(ttl))
		s.must(err)
		return sess, concurrency.NewElection(sess, s.prefix+"e")
	}
	_, one := newCandidate(10)
	_, err := one.Leader(ctx)
	s.record("before any campaign: %v", err)
	observed := make(chan string, 16)
	go func() {
		for response := range one.Observe(ctx) {
			observed <- string(response.Kvs[0].Value)
		}
	}()
	s.must(one.Campaign(ctx, "one"))
	s.record("observed: %s", <-observed)
	s.must(one.Proclaim(ctx, "one again"))
	s.record("observed: %s", <-observed)
	expiring, two := newCandidate(2)
	_, three := newCandidate(10)
	elected := make(chan string, 2)
	go func() { s.must(two.Campaign(ctx, "two")); elected <- "two" }()
	s.eventually("the second candidate is queued", func() bool { return len(s.get("e", clientv3.WithPrefix()).Kvs) == 2 })
	go func() { s.must(three.Campaign(ctx, "three")); elected <- "three" }()
	s.eventually("the third candidate is queued", func() bool { return len(s.get("e", clientv3.WithPrefix()).Kvs) == 3 })
	leader, err := one.Leader(ctx)
	s.must(err)
	s.record("leader: %s", leader.Kvs[0].Value)
	s.must(one.Resign(ctx))
	s.record("elected: %s, observed: %s", <-elected, <-observed)
	s.record("proclaimed after resigning: %v", one.Proclaim(ctx, "late"))
	expiring.Orphan()
	s.record("elected: %s, observed: %s", <-elected, <-observed)
	s.record("proclaimed after expiry: %v", two.Proclaim(ctx, "late"))
	s.must(three.Resign(ctx))
	s.record("remaining: %q", strings.TrimSpace(s.keys("e")))
}
