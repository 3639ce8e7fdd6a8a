package main

import (
	"context"
	"fmt"
	"io"
	"sort"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func watch(ctx context.Context, client *clientv3.Client) (string, error) {
	first, err := client.Put(ctx, "watched/a", "0")
	if err != nil {
		return "", err
	}
	t := &transcript{base: first.Header.Revision}
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	all := client.Watch(ctx, "watched/", clientv3.WithPrefix(), clientv3.WithRev(t.base), clientv3.WithPrevKV(), clientv3.WithFragment())
	deletes := client.Watch(ctx, "watched/", clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithCreatedNotify())
	if created := <-deletes; !created.Created {
		return "", fmt.Errorf("no created response: %v", created)
	}
	for i := 1; i <= 3; i++ {
		if _, err := client.Put(ctx, "watched/a", fmt.Sprint(i)); err != nil {
			return "", err
		}
	}
	if _, err := client.Delete(ctx, "watched/a"); err != nil {
		return "", err
	}
	for events := 0; events < 5; {
		answer, open := <-all
		if !open || answer.Err() != nil {
			return "", fmt.Errorf("ended after %d events: %v", events, answer.Err())
		}
		for _, event := range answer.Events {
			before := "-"
			if event.PrevKv != nil {
				before = string(event.PrevKv.Value)
			}
			t.add("%s %s after %s +%d", event.Type, event.Kv.Value, before, event.Kv.ModRevision-t.base)
			events++
		}
	}
	answer := <-deletes
	t.add("%d delete, +%d", len(answer.Events), answer.Events[0].Kv.ModRevision-t.base)
	if err := client.RequestProgress(ctx); err != nil {
		return "", err
	}
	select {
	case answer := <-all:
		t.add("progress %v +%d", answer.IsProgressNotify(), answer.Header.Revision-t.base)
	case <-time.After(5 * time.Second):
		return "", fmt.Errorf("no progress for 5 s")
	}
	return t.String(), nil
}

func leases(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	kept, err := client.Grant(ctx, 3)
	if err != nil {
		return "", err
	}
	left, err := client.Grant(ctx, 3)
	if err != nil {
		return "", err
	}
	for key, id := range map[string]clientv3.LeaseID{"leased/kept": kept.ID, "leased/left": left.ID} {
		if _, err := client.Put(ctx, key, "x", clientv3.WithLease(id)); err != nil {
			return "", err
		}
	}
	renewals, err := client.KeepAlive(ctx, kept.ID)
	if err != nil {
		return "", err
	}
	renewal := <-renewals
	t.add("granted %d and %d, renewed to %d", kept.TTL, left.TTL, renewal.TTL)
	asked, err := client.TimeToLive(ctx, left.ID, clientv3.WithAttachedKeys())
	if err != nil {
		return "", err
	}
	t.add("%s of %d", asked.Keys, asked.GrantedTTL)
	time.Sleep(6 * time.Second)
	there, err := client.Get(ctx, "leased/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return "", err
	}
	for _, kv := range there.Kvs {
		t.add("two TTLs later: %s", kv.Key)
	}
	asked, err = client.TimeToLive(ctx, left.ID)
	t.add("the other: %d, %v", asked.TTL, err)
	_, err = client.Revoke(ctx, kept.ID)
	t.add("revoke: %v", err)
	for range renewals {
	}
	list, err := client.Leases(ctx)
	if err != nil {
		return "", err
	}
	for _, each := range list.Leases {
		if each.ID == kept.ID || each.ID == left.ID {
			return "", fmt.Errorf("listed after its end: %x", each.ID)
		}
	}
	return t.String(), nil
}

// tryLock is replaced in versions of the client that have it.
var tryLock = func(context.Context, *concurrency.Mutex) error { return nil }

func lock(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	holder, err := concurrency.NewSession(client, concurrency.WithTTL(10))
	if err != nil {
		return "", err
	}
	waiter, err := concurrency.NewSession(client, concurrency.WithTTL(10))
	if err != nil {
		return "", err
	}
	defer waiter.Close()
	held, waits := concurrency.NewMutex(holder, "lock"), concurrency.NewMutex(waiter, "lock")
	if err := held.Lock(ctx); err != nil {
		return "", err
	}
	t.add("tried: %v", tryLock(ctx, waits))
	had := make(chan error, 1)
	go func() { had <- waits.Lock(ctx) }()
	select {
	case err := <-had:
		return "", fmt.Errorf("the lock has two holders: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	// The lock passes to the next waiter when its holder's session ends, not only when it is unlocked.
	if err := holder.Close(); err != nil {
		return "", err
	}
	if err := <-had; err != nil {
		return "", err
	}
	owner, err := client.Txn(ctx).If(waits.IsOwner()).Commit()
	if err != nil {
		return "", err
	}
	t.add("the next one owns it: %v; unlock: %v", owner.Succeeded, waits.Unlock(ctx))
	return t.String(), nil
}

func election(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
	if err != nil {
		return "", err
	}
	defer session.Close()
	one, other := concurrency.NewElection(session, "chair"), concurrency.NewElection(session, "chair")
	_, err = one.Leader(ctx)
	t.add("at first: %v", err)
	if err := one.Campaign(ctx, "one"); err != nil {
		return "", err
	}
	seen := other.Observe(ctx)
	leader := <-seen
	t.add("%s leads", leader.Kvs[0].Value)
	if err := one.Proclaim(ctx, "uno"); err != nil {
		return "", err
	}
	leader = <-seen
	t.add("%s leads; resigns: %v", leader.Kvs[0].Value, one.Resign(ctx))
	return t.String(), nil
}

func maintenance(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	members, err := client.MemberList(ctx)
	if err != nil {
		return "", err
	}
	sort.Slice(members.Members, func(i, j int) bool { return members.Members[i].Name < members.Members[j].Name })
	for _, member := range members.Members {
		t.add("%s, learner %v, %d and %d URLs", member.Name, member.IsLearner, len(member.PeerURLs), len(member.ClientURLs))
	}
	leaders := 0
	for _, endpoint := range endpoints {
		status, err := client.Status(ctx, endpoint)
		if err != nil {
			return "", err
		}
		if status.Leader == status.Header.MemberId {
			leaders++
		}
		t.add("%.3s, size %v, errors %v", status.Version, status.DbSize > 0, status.Errors)
		if _, err := client.Defragment(ctx, endpoint); err != nil {
			return "", err
		}
	}
	t.add("%d leads", leaders)
	alarms, err := client.AlarmList(ctx)
	if err != nil {
		return "", err
	}
	t.add("%d alarms, header %v", len(alarms.Alarms), alarms.Header != nil && alarms.Header.Revision > 0)
	snapshot, err := client.Snapshot(ctx)
	if err != nil {
		return "", err
	}
	defer snapshot.Close()
	size, err := io.Copy(io.Discard, snapshot)
	// Whole sectors, followed by a SHA-256.
	t.add("snapshot: %v, %d over", err, size%512)
	return t.String(), nil
}
