// Holds leases and watches for several token lifetimes, through a leader kill and a password change: tokens <host:port,…>.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// The client chooses a member for each stream, so it takes several clients to have streams on the leader.
const services = 9

var password = os.Getenv("COMPAT_PASSWORD")

func main() {
	lifetime := must(time.ParseDuration(os.Getenv("COMPAT_TOKEN_TTL") + "s"))
	root := connect("root")
	versions := make([]atomic.Int64, services)
	for i := range versions {
		client := connect("app")
		hold(client, fmt.Sprint("app/lease/", i))
		watch(client, &versions[i])
	}
	write(root, 2*lifetime)
	requestAction("kill the leader")
	write(root, 2*lifetime)
	verify("a leader kill", root, versions)
	must(root.UserChangePassword(context.Background(), "app", password))
	write(root, 2*lifetime)
	verify("a password change", root, versions)
}

func connect(user string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(os.Args[1], ","), DialTimeout: 30 * time.Second,
		Username: user, Password: password, Logger: zap.NewNop(),
	}))
}

func hold(client *clientv3.Client, key string) {
	ctx := context.Background()
	lease := must(client.Grant(ctx, 9)).ID
	must(client.Put(ctx, key, "", clientv3.WithLease(lease)))
	responses := must(client.KeepAlive(ctx, lease))
	go func() {
		for range responses {
		}
	}()
}

// watch counts the versions of the counter, and stops at a missing or repeated one.
func watch(client *clientv3.Client, version *atomic.Int64) {
	responses := client.Watch(context.Background(), "app/counter", clientv3.WithRev(1))
	go func() {
		for response := range responses {
			if err := response.Err(); err != nil {
				fmt.Fprintln(os.Stderr, "watch:", err)
			}
			for _, event := range response.Events {
				if !version.CompareAndSwap(event.Kv.Version-1, event.Kv.Version) {
					return
				}
			}
		}
	}()
}

// write keeps changing the counter. Writes may fail during an election.
func write(root *clientv3.Client, duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		_, _ = root.Put(ctx, "app/counter", "")
		cancel()
	}
}

func verify(event string, root *clientv3.Client, versions []atomic.Int64) {
	check("leases survive "+event, func(ctx context.Context) (string, error) {
		if held := must(root.Get(ctx, "app/lease/", clientv3.WithPrefix())).Count; held != services {
			return "", fmt.Errorf("%d of %d are left", held, services)
		}
		return "", nil
	})
	check("watches survive "+event, func(ctx context.Context) (string, error) {
		must(root.Put(ctx, "app/counter", ""))
		last := must(root.Get(ctx, "app/counter")).Kvs[0].Version
		for i := range versions {
			for ; versions[i].Load() < last; time.Sleep(50 * time.Millisecond) {
				if ctx.Err() != nil {
					return "", fmt.Errorf("a watch stopped at version %d of %d", versions[i].Load(), last)
				}
			}
		}
		return "", nil
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
