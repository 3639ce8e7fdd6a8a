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
	lines []string
	base  int64
}

func (t *transcript) add(format string, values ...interface{}) {
	t.lines = append(t.lines, fmt.Sprintf(format, values...))
}

func (t *transcript) addRange(label string, response *clientv3.GetResponse, err error) {
	if err != nil {
		t.add("%s: %v", label, err)
		return
	}
	found := []string{}
	for _, kv := range response.Kvs {
		found = append(found, fmt.Sprintf("%s=%s v%d +%d +%d", kv.Key, kv.Value, kv.Version, kv.CreateRevision-t.base, kv.ModRevision-t.base))
	}
	t.add("%s: count %d, more %v at +%d [%s]", label, response.Count, response.More, response.Header.Revision-t.base, strings.Join(found, ", "))
}

func (t *transcript) String() string { return strings.Join(t.lines, "; ") }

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
	for _, test := range []struct {
		label string
		opts  []clientv3.OpOption
	}{
		{"prefix", []clientv3.OpOption{clientv3.WithPrefix()}},
		{"range", []clientv3.OpOption{clientv3.WithRange("keys/z")}},
		{"limit", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithLimit(2)}},
		{"count", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithCountOnly()}},
		{"keys only", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithKeysOnly()}},
		{"by mod revision, descending", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend)}},
		{"by value", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByValue, clientv3.SortAscend), clientv3.WithLimit(1)}},
		{"past revision", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithRev(t.base + 1)}},
		{"serializable", []clientv3.OpOption{clientv3.WithLimit(1), clientv3.WithSerializable()}},
		{"min mod revision", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithMinModRev(t.base + 3)}},
		{"last created", clientv3.WithLastCreate()},
	} {
		response, err := client.Get(ctx, "keys/", test.opts...)
		if test.label == "serializable" {
			// The member may lag, so only the error is compared.
			t.add("serializable: %v", err)
			continue
		}
		t.addRange(test.label, response, err)
	}
	put, err := client.Put(ctx, "keys/a", "", clientv3.WithPrevKV(), clientv3.WithIgnoreValue())
	if err != nil {
		return "", err
	}
	t.add("previous value %s", put.PrevKv.Value)
	deleted, err := client.Delete(ctx, "keys/", clientv3.WithPrefix(), clientv3.WithPrevKV())
	if err != nil {
		return "", err
	}
	t.add("deleted %d, %d previous values, at +%d", deleted.Deleted, len(deleted.PrevKvs), deleted.Header.Revision-t.base)
	return t.String(), nil
}

func txn(ctx context.Context, client *clientv3.Client) (string, error) {
	first, err := client.Put(ctx, "txn/a", "1")
	if err != nil {
		return "", err
	}
	t := &transcript{base: first.Header.Revision}
	exists := clientv3.Compare(clientv3.Version("txn/a"), ">", 0)
	for _, test := range []struct {
		label string
		cmp   clientv3.Cmp
	}{
		{"value", clientv3.Compare(clientv3.Value("txn/a"), "=", "1")},
		{"create revision", clientv3.Compare(clientv3.CreateRevision("txn/a"), "<", t.base)},
		{"mod revision", clientv3.Compare(clientv3.ModRevision("txn/a"), "!=", t.base)},
		{"lease", clientv3.Compare(clientv3.LeaseValue("txn/a"), "=", clientv3.NoLease)},
		{"prefix", clientv3.Compare(clientv3.Value("txn/"), "=", "1").WithPrefix()},
	} {
		response, err := client.Txn(ctx).If(exists, test.cmp).
			Then(clientv3.OpPut("txn/b", test.label, clientv3.WithPrevKV()), clientv3.OpGet("txn/", clientv3.WithPrefix())).
			Else(clientv3.OpTxn([]clientv3.Cmp{exists}, []clientv3.Op{clientv3.OpDelete("txn/b")}, nil)).Commit()
		if err != nil {
			return "", fmt.Errorf("%s: %w", test.label, err)
		}
		t.add("%s: %v, %d responses, +%d", test.label, response.Succeeded, len(response.Responses), response.Header.Revision-t.base)
	}
	return t.String(), nil
}

// rejections checks error codes and messages, because applications compare them with the client's constants.
func rejections(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	_, err := client.Put(ctx, "", "x")
	t.add("empty key: %v", err)
	_, err = client.Put(ctx, "rejected", "x", clientv3.WithLease(4711))
	t.add("unknown lease: %v", err)
	_, err = client.Put(ctx, "rejected", "", clientv3.WithIgnoreValue())
	t.add("ignore the value of a missing key: %v", err)
	_, err = client.Put(ctx, "rejected", strings.Repeat("x", 1600*1024))
	t.add("too large: %v", err)
	_, err = client.Txn(ctx).Then(clientv3.OpPut("duplicate", "1"), clientv3.OpPut("duplicate", "2")).Commit()
	t.add("duplicate key: %v", err)
	ops := make([]clientv3.Op, 129)
	for i := range ops {
		ops[i] = clientv3.OpPut(fmt.Sprint("key", i), "x")
	}
	_, err = client.Txn(ctx).Then(ops...).Commit()
	t.add("too many operations: %v", err)
	_, err = client.Get(ctx, "rejected", clientv3.WithRev(1<<52))
	t.add("get at a future revision: %v", err)
	_, err = client.Compact(ctx, 1<<52)
	t.add("compact at a future revision: %v", err)
	_, err = client.Revoke(ctx, 4711)
	t.add("revoke an unknown lease: %v", err)
	_, err = client.KeepAliveOnce(ctx, 4711)
	// etcd sometimes rejects the token that the client has just obtained for a new stream. That is no result to compare.
	if err != nil && strings.Contains(err.Error(), "invalid auth token") {
		return "", err
	}
	t.add("renew an unknown lease: %v", err)
	_, err = client.Grant(ctx, 9000000001)
	t.add("TTL too large: %v", err)
	_, err = client.MemberRemove(ctx, 4711)
	t.add("remove an unknown member: %v", err)
	_, err = client.MemberPromote(ctx, 4711)
	t.add("promote an unknown member: %v", err)
	expired, cancel := context.WithTimeout(ctx, 0)
	defer cancel()
	_, err = client.Get(expired, "rejected")
	t.add("deadline exceeded: %v", errors.Is(err, context.DeadlineExceeded))
	return t.String(), nil
}

func compaction(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	for i := 0; i < 4; i++ {
		response, err := client.Put(ctx, "compacted", fmt.Sprint(i))
		if err != nil {
			return "", err
		}
		if i == 0 {
			t.base = response.Header.Revision
		}
	}
	_, err := client.Compact(ctx, t.base+2, clientv3.WithCompactPhysical())
	t.add("compact: %v", err)
	for _, offset := range []int64{1, 2, 3} {
		response, err := client.Get(ctx, "compacted", clientv3.WithRev(t.base+offset))
		t.addRange(fmt.Sprint("at +", offset), response, err)
	}
	_, err = client.Compact(ctx, t.base+1)
	t.add("compact again: %v", err)
	for response := range client.Watch(ctx, "compacted", clientv3.WithRev(t.base)) {
		t.add("watch: %v, compacted at +%d", response.Err(), response.CompactRevision-t.base)
	}
	time.Sleep(500 * time.Millisecond)
	for _, endpoint := range endpoints {
		hash, err := client.HashKV(ctx, endpoint, t.base+2)
		if err != nil {
			return "", fmt.Errorf("hash at the compacted revision: %w", err)
		}
		t.add("hash: %v", hash.Hash != 0)
	}
	return t.String(), nil
}
