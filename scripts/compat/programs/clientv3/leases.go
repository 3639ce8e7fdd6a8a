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
		response, open := <-all
		if !open || response.Err() != nil {
			return "", fmt.Errorf("ended after %d events: %v", events, response.Err())
		}
		for _, event := range response.Events {
			previous := "-"
			if event.PrevKv != nil {
				previous = string(event.PrevKv.Value)
			}
			t.add("%s %s, previous %s +%d", event.Type, event.Kv.Value, previous, event.Kv.ModRevision-t.base)
			events++
		}
	}
	response := <-deletes
	t.add("%d delete, +%d", len(response.Events), response.Events[0].Kv.ModRevision-t.base)
	if err := client.RequestProgress(ctx); err != nil {
		return "", err
	}
	select {
	case response := <-all:
		t.add("progress %v +%d", response.IsProgressNotify(), response.Header.Revision-t.base)
	case <-time.After(5 * time.Second):
		return "", fmt.Errorf("no progress for 5 s")
	}
	return t.String(), nil
}

func leases(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	renewed, err := client.Grant(ctx, 3)
	if err != nil {
		return "", err
	}
	idle, err := client.Grant(ctx, 3)
	if err != nil {
		return "", err
	}
	for key, id := range map[string]clientv3.LeaseID{"leased/renewed": renewed.ID, "leased/idle": idle.ID} {
		if _, err := client.Put(ctx, key, "x", clientv3.WithLease(id)); err != nil {
			return "", err
		}
	}
	renewals, err := client.KeepAlive(ctx, renewed.ID)
	if err != nil {
		return "", err
	}
	renewal := <-renewals
	t.add("granted %d and %d, renewed to %d", renewed.TTL, idle.TTL, renewal.TTL)
	info, err := client.TimeToLive(ctx, idle.ID, clientv3.WithAttachedKeys())
	if err != nil {
		return "", err
	}
	t.add("keys %s, granted TTL %d", info.Keys, info.GrantedTTL)
	time.Sleep(6 * time.Second)
	remaining, err := client.Get(ctx, "leased/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return "", err
	}
	for _, kv := range remaining.Kvs {
		t.add("two TTLs later: %s", kv.Key)
	}
	info, err = client.TimeToLive(ctx, idle.ID)
	t.add("TTL of the expired lease: %d, %v", info.TTL, err)
	_, err = client.Revoke(ctx, renewed.ID)
	t.add("revoke: %v", err)
	for range renewals {
	}
	list, err := client.Leases(ctx)
	if err != nil {
		return "", err
	}
	for _, lease := range list.Leases {
		if lease.ID == renewed.ID || lease.ID == idle.ID {
			return "", fmt.Errorf("lease %x is listed after it ended", lease.ID)
		}
	}
	return t.String(), nil
}

// tryLock is replaced by try-lock.go for client versions that have TryLock.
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
	held, waiting := concurrency.NewMutex(holder, "lock"), concurrency.NewMutex(waiter, "lock")
	if err := held.Lock(ctx); err != nil {
		return "", err
	}
	t.add("try lock: %v", tryLock(ctx, waiting))
	acquired := make(chan error, 1)
	go func() { acquired <- waiting.Lock(ctx) }()
	select {
	case err := <-acquired:
		return "", fmt.Errorf("the lock has two holders: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	// The lock passes to the next waiter when its holder's session ends, not only when it is unlocked.
	if err := holder.Close(); err != nil {
		return "", err
	}
	if err := <-acquired; err != nil {
		return "", err
	}
	owner, err := client.Txn(ctx).If(waiting.IsOwner()).Commit()
	if err != nil {
		return "", err
	}
	t.add("the waiter is the owner: %v; unlock: %v", owner.Succeeded, waiting.Unlock(ctx))
	return t.String(), nil
}

func election(ctx context.Context, client *clientv3.Client) (string, error) {
	t := &transcript{}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
	if err != nil {
		return "", err
	}
	defer session.Close()
	candidate, observer := concurrency.NewElection(session, "election"), concurrency.NewElection(session, "election")
	_, err = candidate.Leader(ctx)
	t.add("before the campaign: %v", err)
	if err := candidate.Campaign(ctx, "first"); err != nil {
		return "", err
	}
	updates := observer.Observe(ctx)
	leader := <-updates
	t.add("leader: %s", leader.Kvs[0].Value)
	if err := candidate.Proclaim(ctx, "second"); err != nil {
		return "", err
	}
	leader = <-updates
	t.add("leader: %s; resign: %v", leader.Kvs[0].Value, candidate.Resign(ctx))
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
	t.add("leaders: %d", leaders)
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
	t.add("snapshot: %v, remainder %d", err, size%512)
	return t.String(), nil
}
