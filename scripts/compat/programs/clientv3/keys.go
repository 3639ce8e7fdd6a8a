package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// transcript collects observations, with revisions relative to the first.
type transcript struct {
	seen []string
	base int64
}

func (t *transcript) add(format string, values ...interface{}) {
	t.seen = append(t.seen, fmt.Sprintf(format, values...))
}

func (t *transcript) got(what string, answer *clientv3.GetResponse, err error) {
	if err != nil {
		t.add("%s: %v", what, err)
		return
	}
	found := []string{}
	for _, kv := range answer.Kvs {
		found = append(found, fmt.Sprintf("%s=%s v%d +%d +%d", kv.Key, kv.Value, kv.Version, kv.CreateRevision-t.base, kv.ModRevision-t.base))
	}
	t.add("%s: %d more %v at +%d [%s]", what, answer.Count, answer.More, answer.Header.Revision-t.base, strings.Join(found, ", "))
}

func (t *transcript) String() string { return strings.Join(t.seen, "; ") }

func keys(ctx context.Context, client *clientv3.Client) (string, error) {
	first, err := client.Put(ctx, "keys/a", "1")
	if err != nil {
		return "", err
	}
	t := &transcript{base: first.Header.Revision}
	for _, name := range []string{"b", "c", "d", "a"} {
		if _, err := client.Put(ctx, "keys/"+name, "2"); err != nil {
			return "", err
		}
	}
	for _, each := range []struct {
		what string
		opts []clientv3.OpOption
	}{
		{"prefix", []clientv3.OpOption{clientv3.WithPrefix()}},
		{"from key", []clientv3.OpOption{clientv3.WithRange("keys/z")}},
		{"limit", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithLimit(2)}},
		{"count", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithCountOnly()}},
		{"keys only", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithKeysOnly()}},
		{"by mod revision, descending", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend)}},
		{"by value", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByValue, clientv3.SortAscend), clientv3.WithLimit(1)}},
		{"then", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithRev(t.base + 1)}},
		{"serializable", []clientv3.OpOption{clientv3.WithLimit(1), clientv3.WithSerializable()}},
		{"changed since", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithMinModRev(t.base + 3)}},
		{"last made", clientv3.WithLastCreate()},
	} {
		answer, err := client.Get(ctx, "keys/", each.opts...)
		if each.what == "serializable" {
			// A member may be behind here.
			t.add("serializable: %v", err)
			continue
		}
		t.got(each.what, answer, err)
	}
	put, err := client.Put(ctx, "keys/a", "", clientv3.WithPrevKV(), clientv3.WithIgnoreValue())
	if err != nil {
		return "", err
	}
	t.add("over %s", put.PrevKv.Value)
	deleted, err := client.Delete(ctx, "keys/", clientv3.WithPrefix(), clientv3.WithPrevKV())
	if err != nil {
		return "", err
	}
	t.add("deleted %d, shown %d, at +%d", deleted.Deleted, len(deleted.PrevKvs), deleted.Header.Revision-t.base)
	return t.String(), nil
}

func txn(ctx context.Context, client *clientv3.Client) (string, error) {
	first, err := client.Put(ctx, "txn/a", "1")
	if err != nil {
		return "", err
	}
	t := &transcript{base: first.Header.Revision}
	there := clientv3.Compare(clientv3.Version("txn/a"), ">", 0)
	for _, each := range []struct {
		what string
		cmp  clientv3.Cmp
	}{
		{"value", clientv3.Compare(clientv3.Value("txn/a"), "=", "1")},
		{"made", clientv3.Compare(clientv3.CreateRevision("txn/a"), "<", t.base)},
		{"changed", clientv3.Compare(clientv3.ModRevision("txn/a"), "!=", t.base)},
		{"lease", clientv3.Compare(clientv3.LeaseValue("txn/a"), "=", clientv3.NoLease)},
		{"all of a prefix", clientv3.Compare(clientv3.Value("txn/"), "=", "1").WithPrefix()},
	} {
		answer, err := client.Txn(ctx).If(there, each.cmp).
			Then(clientv3.OpPut("txn/b", each.what, clientv3.WithPrevKV()), clientv3.OpGet("txn/", clientv3.WithPrefix())).
			Else(clientv3.OpTxn([]clientv3.Cmp{there}, []clientv3.Op{clientv3.OpDelete("txn/b")}, nil)).Commit()
		if err != nil {
			return "", fmt.Errorf("%s: %w", each.what, err)
		}
		t.add("%s: %v, %d answers, +%d", each.what, answer.Succeeded, len(answer.Responses), answer.Header.Revision-t.base)
	}
	return t.String(), nil
}

// rejections checks the code and text of errors, as programs compare them with the client's own values.
func rejections(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	_, err := client.Put(ctx, "", "x")
	t.add("no key: %v", err)
	_, err = client.Put(ctx, "refused", "x", clientv3.WithLease(4711))
	t.add("no lease: %v", err)
	_, err = client.Put(ctx, "refused", "", clientv3.WithIgnoreValue())
	t.add("no value to keep: %v", err)
	_, err = client.Put(ctx, "refused", strings.Repeat("x", 1600*1024))
	t.add("too large: %v", err)
	_, err = client.Txn(ctx).Then(clientv3.OpPut("twice", "1"), clientv3.OpPut("twice", "2")).Commit()
	t.add("twice: %v", err)
	many := make([]clientv3.Op, 129)
	for i := range many {
		many[i] = clientv3.OpPut(fmt.Sprint("many", i), "x")
	}
	_, err = client.Txn(ctx).Then(many...).Commit()
	t.add("129 at once: %v", err)
	_, err = client.Get(ctx, "refused", clientv3.WithRev(1<<40))
	t.add("from the future: %v", err)
	_, err = client.Compact(ctx, 1<<40)
	t.add("compact the future: %v", err)
	_, err = client.Revoke(ctx, 4711)
	t.add("revoke an unknown lease: %v", err)
	_, err = client.KeepAliveOnce(ctx, 4711)
	t.add("renew an unknown lease: %v", err)
	_, err = client.Grant(ctx, 9000000001)
	t.add("for ever: %v", err)
	_, err = client.MemberRemove(ctx, 4711)
	t.add("remove an unknown member: %v", err)
	_, err = client.MemberPromote(ctx, 4711)
	t.add("promote an unknown member: %v", err)
	short, cancel := context.WithTimeout(ctx, 0)
	defer cancel()
	_, err = client.Get(short, "refused")
	t.add("no time: %v", errors.Is(err, context.DeadlineExceeded))
	return t.String(), nil
}

func compaction(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	for i := 0; i < 4; i++ {
		answer, err := client.Put(ctx, "compacted", fmt.Sprint(i))
		if err != nil {
			return "", err
		}
		if i == 0 {
			t.base = answer.Header.Revision
		}
	}
	_, err := client.Compact(ctx, t.base+2, clientv3.WithCompactPhysical())
	t.add("compact: %v", err)
	for _, at := range []int64{1, 2, 3} {
		answer, err := client.Get(ctx, "compacted", clientv3.WithRev(t.base+at))
		t.got(fmt.Sprint("at +", at), answer, err)
	}
	_, err = client.Compact(ctx, t.base+1)
	t.add("again: %v", err)
	for answer := range client.Watch(ctx, "compacted", clientv3.WithRev(t.base)) {
		t.add("watch: %v, from +%d on", answer.Err(), answer.CompactRevision-t.base)
	}
	time.Sleep(500 * time.Millisecond)
	for _, endpoint := range endpoints {
		hash, err := client.HashKV(ctx, endpoint, t.base+2)
		if err != nil {
			return "", fmt.Errorf("hash where it was compacted: %w", err)
		}
		t.add("hash: %v", hash.Hash != 0)
	}
	return t.String(), nil
}
