package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/etcdserver/etcdserverpb"
	"go.etcd.io/etcd/mvcc/mvccpb"
)

// txn tests every compare target, both branches, nesting, and rejected transactions.
func txn(s *scenario) {
	p := s.prefix
	base := s.put("a", "1").Header.Revision
	lease := s.grant(60)
	s.put("b", "2", clientv3.WithLease(lease))
	commit := func(label string, cmps []clientv3.Cmp, then, otherwise []clientv3.Op) {
		ctx, cancel := withTimeout(10 * time.Second)
		defer cancel()
		response, err := s.client.Txn(ctx).If(cmps...).Then(then...).Else(otherwise...).Commit()
		if err != nil {
			s.record("%s: %v", label, err)
			return
		}
		s.record("%s: %v at +%d: %s", label, response.Succeeded, response.Header.Revision-base, formatResponses(response.Responses, p, base))
	}
	get := []clientv3.Op{clientv3.OpGet(p, clientv3.WithPrefix())}
	for _, c := range []struct {
		label string
		cmp   clientv3.Cmp
	}{
		{"value =", clientv3.Compare(clientv3.Value(p+"a"), "=", "1")},
		{"value >", clientv3.Compare(clientv3.Value(p+"a"), ">", "1")},
		{"version <", clientv3.Compare(clientv3.Version(p+"a"), "<", 2)},
		{"create !=", clientv3.Compare(clientv3.CreateRevision(p+"a"), "!=", base)},
		{"mod =", clientv3.Compare(clientv3.ModRevision(p+"a"), "=", base)},
		{"lease =", clientv3.Compare(clientv3.LeaseValue(p+"b"), "=", lease)},
		{"no lease", clientv3.Compare(clientv3.LeaseValue(p+"a"), "=", clientv3.NoLease)},
		{"missing create", clientv3.Compare(clientv3.CreateRevision(p+"none"), "=", 0)},
		{"missing value", clientv3.Compare(clientv3.Value(p+"none"), "=", "")},
		{"prefix version", clientv3.Compare(clientv3.Version(p), "=", 1).WithPrefix()},
		{"prefix value", clientv3.Compare(clientv3.Value(p), "=", "1").WithPrefix()},
	} {
		commit(c.label, []clientv3.Cmp{c.cmp}, get, nil)
	}
	passing := []clientv3.Cmp{clientv3.Compare(clientv3.Version(p+"a"), ">", 0)}
	failing := []clientv3.Cmp{clientv3.Compare(clientv3.Version(p+"a"), "=", 0)}
	commit("writes", passing, []clientv3.Op{
		clientv3.OpPut(p+"a", "11", clientv3.WithPrevKV()), clientv3.OpGet(p + "a"),
		clientv3.OpDelete(p+"b", clientv3.WithPrevKV()), clientv3.OpGet(p + "b"),
	}, nil)
	commit("else", failing, get, []clientv3.Op{clientv3.OpPut(p+"c", "3"), clientv3.OpGet(p+"c", clientv3.WithKeysOnly())})
	commit("nested", passing, []clientv3.Op{
		clientv3.OpPut(p+"n1", "x"),
		clientv3.OpTxn(failing, nil, []clientv3.Op{clientv3.OpPut(p+"n2", "y"), clientv3.OpTxn(passing, get, nil)}),
		clientv3.OpGet(p + "n2"),
	}, nil)
	commit("duplicate key", passing, []clientv3.Op{clientv3.OpPut(p+"d", "1"), clientv3.OpPut(p+"d", "2")}, nil)
	commit("unknown lease", passing, []clientv3.Op{
		clientv3.OpPut(p+"d", "1"), clientv3.OpPut(p+"e", "2", clientv3.WithLease(12345)),
	}, nil)
	commit("unknown lease in the other branch", passing, nil, []clientv3.Op{clientv3.OpPut(p+"e", "2", clientv3.WithLease(12345))})
	s.record("remaining: %s", s.keys(""))
}

// rejectedRead tests that a failing read aborts its whole txn. It is not run on etcd 3.4, where only the serving member
// rejects the txn, and the others apply its writes and diverge.
func rejectedRead(s *scenario) {
	s.put("a", "1")
	for i := range s.endpoints {
		client := s.connect(s.endpoints[i : i+1])
		ctx, cancel := withTimeout(10 * time.Second)
		_, err := client.Txn(ctx).Then(clientv3.OpPut(s.prefix+"a", "2"), clientv3.OpGet(s.prefix+"a", clientv3.WithRev(1<<40))).Commit()
		s.record("member %d: %v", i, err)
		response, err := client.Get(ctx, s.prefix+"a")
		s.must(err)
		s.record("member %d: a=%s v%d", i, response.Kvs[0].Value, response.Kvs[0].Version)
		cancel()
		client.Close()
	}
}

// formatResponses describes the responses of a txn.
func formatResponses(responses []*etcdserverpb.ResponseOp, prefix string, base int64) string {
	parts := []string{}
	for _, op := range responses {
		switch response := op.Response.(type) {
		case *etcdserverpb.ResponseOp_ResponsePut:
			parts = append(parts, fmt.Sprintf("put, previous %q", valueOf(response.ResponsePut.PrevKv)))
		case *etcdserverpb.ResponseOp_ResponseDeleteRange:
			parts = append(parts, fmt.Sprintf("deleted %d, %d previous values", response.ResponseDeleteRange.Deleted, len(response.ResponseDeleteRange.PrevKvs)))
		case *etcdserverpb.ResponseOp_ResponseTxn:
			parts = append(parts, fmt.Sprintf("txn %v (%s)", response.ResponseTxn.Succeeded, formatResponses(response.ResponseTxn.Responses, prefix, base)))
		case *etcdserverpb.ResponseOp_ResponseRange:
			kvs := []string{}
			for _, kv := range response.ResponseRange.Kvs {
				kvs = append(kvs, fmt.Sprintf("%s=%s v%d +%d", strings.TrimPrefix(string(kv.Key), prefix), kv.Value, kv.Version, kv.ModRevision-base))
			}
			parts = append(parts, fmt.Sprintf("range %d [%s]", response.ResponseRange.Count, strings.Join(kvs, ", ")))
		}
	}
	return strings.Join(parts, "; ")
}

func valueOf(kv *mvccpb.KeyValue) string {
	if kv == nil {
		return ""
	}
	return string(kv.Value)
}

// stm runs transfers from eight writers in software transactions, which must preserve the total. It uses one member,
// because the package fails if it reads at a revision that a member has not reached.
func stm(s *scenario) {
	client := s.connect(s.endpoints[:1])
	defer client.Close()
	for i := 0; i < 4; i++ {
		s.put(fmt.Sprint("account", i), "100")
	}
	var wg sync.WaitGroup
	for writer := 0; writer < 8; writer++ {
		from, to := s.prefix+fmt.Sprint("account", writer%4), s.prefix+fmt.Sprint("account", (writer+1)%4)
		wg.Add(1)
		go func() {
			defer wg.Done()
			for i := 0; i < 5; i++ {
				_, err := concurrency.NewSTM(client, func(t concurrency.STM) error {
					var a, b int
					fmt.Sscan(t.Get(from), &a)
					fmt.Sscan(t.Get(to), &b)
					t.Put(from, fmt.Sprint(a-7))
					t.Put(to, fmt.Sprint(b+7))
					return nil
				}, concurrency.WithIsolation(concurrency.Serializable))
				s.must(err)
			}
		}()
	}
	wg.Wait()
	s.record("final balances: %s", s.keys("account"))
}

// kubernetes imitates the apiserver: optimistic writes with a lease, pagination at one revision, and a watch from a revision.
func kubernetes(s *scenario) {
	p := s.prefix
	lease := s.grant(60)
	create := func(key, value string) (bool, int64) {
		ctx, cancel := withTimeout(10 * time.Second)
		defer cancel()
		response, err := s.client.KV.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(p+key), "=", 0)).
			Then(clientv3.OpPut(p+key, value, clientv3.WithLease(lease))).Commit()
		s.must(err)
		return response.Succeeded, response.Header.Revision
	}
	created, base := create("pods/a", "v1")
	duplicate, _ := create("pods/a", "v2")
	s.record("created %v, duplicate %v", created, duplicate)
	for _, name := range []string{"b", "c", "d", "e"} {
		create("pods/"+name, "v1")
	}
	update := func(key string, expected int64, op clientv3.Op) {
		ctx, cancel := withTimeout(10 * time.Second)
		defer cancel()
		response, err := s.client.KV.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(p+key), "=", expected)).
			Then(op).Else(clientv3.OpGet(p + key)).Commit()
		s.must(err)
		s.record("update %s of +%d: %v, %s", key, expected-base, response.Succeeded, formatResponses(response.Responses, p, base))
	}
	update("pods/a", base, clientv3.OpPut(p+"pods/a", "v2", clientv3.WithLease(lease)))
	update("pods/a", base, clientv3.OpPut(p+"pods/a", "v3", clientv3.WithLease(lease)))
	update("pods/b", base+1, clientv3.OpDelete(p+"pods/b"))
	first := s.get("pods/", clientv3.WithPrefix(), clientv3.WithLimit(2))
	s.record("page 1: %d of %d, more %v", len(first.Kvs), first.Count, first.More)
	s.put("pods/z", "later")
	next := s.get("pods/c", clientv3.WithRange(clientv3.GetPrefixRangeEnd(p+"pods/")), clientv3.WithRev(first.Header.Revision))
	s.record("the rest at the same revision: %d, more %v", len(next.Kvs), next.More)

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	events := 0
	watched := s.client.Watch(clientv3.WithRequireLeader(ctx), p+"pods/", clientv3.WithPrefix(), clientv3.WithRev(base), clientv3.WithPrevKV(), clientv3.WithProgressNotify())
	for response := range watched {
		s.must(response.Err())
		for _, event := range response.Events {
			s.record("%s %s=%s, previous %q, +%d", event.Type, strings.TrimPrefix(string(event.Kv.Key), p), event.Kv.Value, valueOf(event.PrevKv), event.Kv.ModRevision-base)
			events++
		}
		if events >= 8 {
			break
		}
	}
	// The version of a key decides which client compacts.
	compact := func(version, revision int64) {
		ctx, cancel := withTimeout(10 * time.Second)
		defer cancel()
		response, err := s.client.KV.Txn(ctx).If(clientv3.Compare(clientv3.Version(p+"compact_rev_key"), "=", version)).
			Then(clientv3.OpPut(p+"compact_rev_key", fmt.Sprint(revision))).Else(clientv3.OpGet(p + "compact_rev_key")).Commit()
		s.must(err)
		s.record("compacts at version %d: %v", version, response.Succeeded)
		if response.Succeeded {
			_, err = s.client.Compact(ctx, revision)
			s.must(err)
		}
	}
	compact(0, base+6)
	compact(0, base+6)
	past, pastCancel := withTimeout(10 * time.Second)
	defer pastCancel()
	_, err := s.client.Get(past, p+"pods/", clientv3.WithPrefix(), clientv3.WithRev(base+5))
	s.record("page at a compacted revision: %v", err)
	for response := range s.client.Watch(past, p+"pods/", clientv3.WithPrefix(), clientv3.WithRev(base+1)) {
		s.record("watch from a compacted revision: %v, compacted at +%d", response.Err(), response.CompactRevision-base)
	}
	_, err = s.client.Revoke(context.Background(), lease)
	s.must(err)
	s.record("after the revoke: %s", s.keys("pods/"))
}
