// Test program for etcd's unmodified Go client, against any endpoints: clientv3 <host:port,…>.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"
)

var endpoints []string

// optionalChecks holds the checks that only some client versions support.
var optionalChecks []func(*clientv3.Client)

func main() {
	endpoints = strings.Split(os.Args[1], ",")
	client, err := clientv3.New(config())
	if err != nil {
		emit("failed", "connect", err.Error())
		return
	}
	defer client.Close()
	check("keys", func(ctx context.Context) (string, error) { return keys(ctx, client) })
	check("txn", func(ctx context.Context) (string, error) { return txn(ctx, client) })
	check("rejections", func(ctx context.Context) (string, error) { return rejections(ctx, client) })
	check("compaction", func(ctx context.Context) (string, error) { return compaction(ctx, client) })
	check("watch", func(ctx context.Context) (string, error) { return watch(ctx, client) })
	check("leases", func(ctx context.Context) (string, error) { return leases(ctx, client) })
	check("lock", func(ctx context.Context) (string, error) { return lock(ctx, client) })
	check("election", func(ctx context.Context) (string, error) { return election(ctx, client) })
	check("members and status", func(ctx context.Context) (string, error) { return maintenance(ctx, client) })
	check("RejectOldCluster", func(ctx context.Context) (string, error) {
		strict := config()
		strict.RejectOldCluster = true
		return putAndGet(ctx, strict)
	})
	check("compressed calls", func(ctx context.Context) (string, error) {
		compressed := config()
		compressed.DialOptions = append(compressed.DialOptions, grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name)))
		return putAndGet(ctx, compressed)
	})
	for _, run := range optionalChecks {
		run(client)
	}
	leaderFailover(client)
}

func config() clientv3.Config {
	quiet := zap.NewProductionConfig()
	quiet.Level = zap.NewAtomicLevelAt(zap.FatalLevel)
	return withCredentials(clientv3.Config{
		Endpoints: endpoints, DialTimeout: 10 * time.Second, LogConfig: &quiet,
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 5 * time.Second,
	})
}

// putAndGet writes and reads with a new client.
func putAndGet(ctx context.Context, config clientv3.Config) (string, error) {
	client, err := clientv3.New(config)
	if err != nil {
		return "", err
	}
	defer client.Close()
	value := strings.Repeat("compressible ", 1000)
	if _, err = client.Put(ctx, "large", value); err != nil {
		return "", err
	}
	response, err := client.Get(ctx, "large")
	if err != nil {
		return "", err
	}
	return fmt.Sprint(len(response.Kvs), " key, intact: ", string(response.Kvs[0].Value) == value), nil
}
