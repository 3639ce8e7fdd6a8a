package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// watch tests start revisions, prefixes, filters, previous values, progress requests and cancellation.
func watch(s *scenario) {
	p := s.prefix
	base := s.put("a", "1").Header.Revision
	s.put("a", "2")
	_, err := s.client.Delete(context.Background(), p+"a")
	s.must(err)
	lease := s.grant(60)
	s.put("c", "3", clientv3.WithLease(lease))
	s.put("b", "4", clientv3.WithLease(lease))
	_, err = s.client.Revoke(context.Background(), lease)
	s.must(err)
	s.put("end", "5")
	read := func(label string, last string, opts ...clientv3.OpOption) {
		ctx, cancel := withTimeout(15 * time.Second)
		defer cancel()
		for response := range s.client.Watch(ctx, p, append(opts, clientv3.WithPrefix())...) {
			if response.Created {
				s.record("%s: created", label)
			}
			s.must(response.Err())
			for _, event := range response.Events {
				key := strings.TrimPrefix(string(event.Kv.Key), p)
				s.record("%s: %s %s=%s +%d v%d create %v previous %q", label, event.Type, key, event.Kv.Value, event.Kv.ModRevision-base, event.Kv.Version, event.IsCreate(), valueOf(event.PrevKv))
				if key == last {
					return
				}
			}
		}
		s.record("%s: ended early", label)
	}
	read("all", "end", clientv3.WithRev(base))
	read("with previous values", "end", clientv3.WithRev(base), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	read("puts only", "end", clientv3.WithRev(base), clientv3.WithFilterDelete())
	read("deletes only", "b", clientv3.WithRev(base), clientv3.WithFilterPut())
	read("fragments", "end", clientv3.WithRev(base+3), clientv3.WithFragment())

	ctx, cancel := context.WithCancel(context.Background())
	idle := s.client.Watch(ctx, p+"idle", clientv3.WithCreatedNotify())
	<-idle
	s.must(s.client.RequestProgress(ctx))
	select {
	case response := <-idle:
		s.record("progress notification: %v, at the last revision or later: %v", response.IsProgressNotify(), response.Header.Revision >= base+6)
	case <-time.After(10 * time.Second):
		s.record("no progress notification")
	}
	cancel()
	for range idle {
	}
	s.record("a cancelled watch ends")
}

// resume kills the watch's member during a stream of puts. No event may be lost or duplicated.
func resume(s *scenario) {
	writer := s.connect(s.endpoints[1:])
	defer writer.Close()
	reader := s.connect(s.endpoints[:1])
	defer reader.Close()
	ctx, cancel := withTimeout(40 * time.Second)
	defer cancel()
	events := reader.Watch(ctx, s.prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-events
	reader.SetEndpoints(s.endpoints...)
	done := make(chan int)
	go func() {
		for i := 0; i < 400; i++ {
			// A put whose response was lost may still have been applied, so a value can repeat.
			for {
				putCtx, putCancel := withTimeout(5 * time.Second)
				_, err := writer.Put(putCtx, s.prefix+"k", fmt.Sprintf("%04d", i))
				putCancel()
				if err == nil {
					break
				}
			}
			if i == 100 {
				s.request("kill the first member")
			}
		}
		done <- 400
	}()
	seen, last, revision := 0, "", int64(0)
	for last != "0399" {
		response, open := <-events
		if !open {
			fail(s.name, fmt.Sprintf("the watch ended after %d events", seen))
		}
		s.must(response.Err())
		for _, event := range response.Events {
			value := string(event.Kv.Value)
			if event.Kv.ModRevision <= revision {
				fail(s.name, fmt.Sprintf("revision %d after %d", event.Kv.ModRevision, revision))
			}
			if value != last && value != fmt.Sprintf("%04d", seen) {
				fail(s.name, fmt.Sprintf("%s after %s", value, last))
			}
			if value != last {
				seen++
			}
			last, revision = value, event.Kv.ModRevision
		}
	}
	s.record("%d values seen, all in order", seen)
	s.request("restart the first member")
	<-done
}
