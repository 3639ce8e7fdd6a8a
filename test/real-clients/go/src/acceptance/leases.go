package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

// leases tests the five lease RPCs, on live and revoked leases.
func leases(s *scenario) {
	ctx, cancel := withTimeout(20 * time.Second)
	defer cancel()
	for _, ttl := range []int64{0, 1, 2, 60, 9000000000} {
		response, err := s.client.Grant(ctx, ttl)
		s.must(err)
		s.record("grant %d: %d", ttl, response.TTL)
	}
	_, err := s.client.Grant(ctx, 9000000001)
	s.record("grant above the maximum TTL: %v", err)
	id := s.grant(60)
	s.put("b", "1", clientv3.WithLease(id))
	s.put("a", "1", clientv3.WithLease(id))
	info, err := s.client.TimeToLive(ctx, id, clientv3.WithAttachedKeys())
	s.must(err)
	s.record("time to live: %v of %d, %d keys", info.TTL > 55, info.GrantedTTL, len(info.Keys))
	listed, err := s.client.Leases(ctx)
	s.must(err)
	found := false
	for _, lease := range listed.Leases {
		found = found || lease.ID == id
	}
	s.record("listed: %v", found)
	_, err = s.client.Revoke(ctx, id)
	s.must(err)
	s.record("after the revoke: %q", s.keys(""))
	_, err = s.client.Revoke(ctx, id)
	s.record("revoke again: %v", err)
	info, err = s.client.TimeToLive(ctx, id)
	s.must(err)
	s.record("time to live of a revoked lease: %d of %d", info.TTL, info.GrantedTTL)
	_, err = s.client.KeepAliveOnce(ctx, id)
	s.record("keep-alive of a revoked lease: %v", err)
	ch, err := s.client.KeepAlive(ctx, id)
	s.must(err)
	_, open := <-ch
	s.record("the channel of a revoked lease is open: %v", open)
}

// keepAliveOnce makes 2,000 calls, each on a stream that the client resets. None may fail.
func keepAliveOnce(s *scenario) {
	id := s.grant(60)
	calls := make(chan int)
	var wg sync.WaitGroup
	for i := 0; i < 8; i++ {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for range calls {
				ctx, cancel := withTimeout(30 * time.Second)
				response, err := s.client.KeepAliveOnce(ctx, id)
				cancel()
				s.must(err)
				if response.TTL != 60 {
					fail(s.name, fmt.Sprint("unexpected TTL ", response.TTL))
				}
			}
		}()
	}
	for i := 0; i < 2000; i++ {
		calls <- i
	}
	close(calls)
	wg.Wait()
	s.record("2000 calls")
}

// channels tests keep-alives with an unread channel, a closed client and a cancelled context.
func channels(s *scenario) {
	unread := s.grant(2)
	s.put("unread", "x", clientv3.WithLease(unread))
	_, err := s.client.KeepAlive(context.Background(), unread)
	s.must(err)
	cancelled := s.grant(2)
	s.put("cancelled", "x", clientv3.WithLease(cancelled))
	ctx, cancel := context.WithCancel(context.Background())
	ch, err := s.client.KeepAlive(ctx, cancelled)
	s.must(err)
	<-ch
	cancel()
	for range ch {
	}
	s.record("a channel ends with its context")
	s.eventually("the lease without renewals expires", func() bool { return len(s.get("cancelled").Kvs) == 0 })
	// Ten TTLs produce more responses than the channel can buffer.
	time.Sleep(20 * time.Second)
	s.record("ten TTLs later: %s", s.keys(""))

	other := s.connect(s.endpoints)
	responses, err := other.KeepAlive(context.Background(), unread)
	s.must(err)
	<-responses
	s.must(other.Lease.Close())
	for range responses {
	}
	_, err = other.KeepAlive(context.Background(), unread)
	_, halted := err.(clientv3.ErrKeepAliveHalted)
	s.record("after Close a keep-alive has halted: %v", halted)
	other.Close()
}

// session tests sessions that are kept alive, closed, orphaned, and revoked by another client.
func session(s *scenario) {
	renewed, err := concurrency.NewSession(s.client, concurrency.WithTTL(2))
	s.must(err)
	s.put("renewed", "x", clientv3.WithLease(renewed.Lease()))
	orphan, err := concurrency.NewSession(s.client, concurrency.WithTTL(2))
	s.must(err)
	s.put("orphan", "x", clientv3.WithLease(orphan.Lease()))
	orphan.Orphan()
	s.eventually("the orphaned session expires", func() bool { return len(s.get("orphan").Kvs) == 0 })
	time.Sleep(time.Second)
	s.record("after the orphaned session expired: %s", s.keys(""))
	s.must(renewed.Close())
	<-renewed.Done()
	s.record("after Close: %q", s.keys(""))
	revoked, err := concurrency.NewSession(s.client, concurrency.WithTTL(3))
	s.must(err)
	_, err = s.client.Revoke(context.Background(), revoked.Lease())
	s.must(err)
	select {
	case <-revoked.Done():
		s.record("a session whose lease is revoked is done")
	case <-time.After(10 * time.Second):
		s.record("a session whose lease is revoked is still open")
	}
}

// requireLeader runs two keep-alives for one lease while their member loses its quorum.
func requireLeader(s *scenario) {
	client := s.connect(s.endpoints[:1])
	defer client.Close()
	id := s.grant(30)
	withLeader, err := client.KeepAlive(clientv3.WithRequireLeader(context.Background()), id)
	s.must(err)
	ordinary, err := client.KeepAlive(context.Background(), id)
	s.must(err)
	<-withLeader
	s.request("kill the other members")
	ended := make(chan bool)
	go func() {
		for range withLeader {
		}
		ended <- true
	}()
	select {
	case <-ended:
		s.record("the require-leader keep-alive ends")
	case <-time.After(15 * time.Second):
		s.record("the require-leader keep-alive continues without a leader")
	}
	s.request("restart the other members")
	timeout := time.After(20 * time.Second)
	for {
		select {
		case response, open := <-ordinary:
			if !open {
				s.record("the ordinary keep-alive ended")
				return
			}
			if response.TTL == 30 {
				info, err := s.client.TimeToLive(context.Background(), id)
				s.must(err)
				if info.TTL >= 28 {
					s.record("the ordinary keep-alive resumes")
					return
				}
			}
		case <-timeout:
			s.record("the ordinary keep-alive got no response")
			return
		}
	}
}
