// gRPC's service discovery through etcd (the unmodified naming/resolver): resolver <port,…> <host:port,…>. Three services
// register themselves; a client that knows only their name reaches all of them, and stops calling one that deregisters.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"sort"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
)

const service = "services/greeter"

func main() {
	ports := strings.Split(os.Args[1], ",")
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[2], ","), DialTimeout: 10 * time.Second})
	if err != nil {
		emit("failed", "connect", err.Error())
		return
	}
	defer client.Close()
	manager, err := endpoints.NewManager(client, service)
	if err != nil {
		emit("failed", "register", err.Error())
		return
	}
	var conn *grpc.ClientConn
	check("services register and are found by name", func(ctx context.Context) (string, error) {
		for _, port := range ports {
			if err := serve(ctx, client, manager, port); err != nil {
				return "", err
			}
		}
		builder, err := resolver.NewBuilder(client)
		if err != nil {
			return "", err
		}
		conn, err = grpc.NewClient("etcd:///"+service, grpc.WithResolvers(builder),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`))
		if err != nil {
			return "", err
		}
		return "three", waitForRouting(ctx, conn, ports)
	})
	check("a deregistered service is not called", func(ctx context.Context) (string, error) {
		if err := manager.DeleteEndpoint(ctx, service+"/"+ports[0]); err != nil {
			return "", err
		}
		return "two", waitForRouting(ctx, conn, ports[1:])
	})
	requestAction("kill the leader")
	check("leader killed: a new service is found", func(ctx context.Context) (string, error) {
		for {
			callCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
			err := manager.AddEndpoint(callCtx, service+"/"+ports[0], endpoints.Endpoint{Addr: "127.0.0.1:" + ports[0]})
			cancel()
			if err == nil || ctx.Err() != nil {
				break
			}
		}
		return "three", waitForRouting(ctx, conn, ports)
	})
	requestAction("restart the killed member")
	check("leader killed: services stay registered", func(ctx context.Context) (string, error) {
		time.Sleep(3 * time.Second)
		return "three", waitForRouting(ctx, conn, ports)
	})
}

// serve starts a service that is registered for as long as it renews its lease.
func serve(ctx context.Context, client *clientv3.Client, manager endpoints.Manager, port string) error {
	listener, err := net.Listen("tcp", "127.0.0.1:"+port)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	lease, err := client.Grant(ctx, 10)
	if err != nil {
		return err
	}
	renewals, err := client.KeepAlive(context.Background(), lease.ID)
	if err != nil {
		return err
	}
	go func() {
		for range renewals {
		}
	}()
	return manager.AddEndpoint(ctx, service+"/"+port, endpoints.Endpoint{Addr: listener.Addr().String()}, clientv3.WithLease(lease.ID))
}

// waitForRouting waits until thirty consecutive calls reach exactly these services.
func waitForRouting(ctx context.Context, conn *grpc.ClientConn, ports []string) error {
	want := []string{}
	for _, port := range ports {
		want = append(want, "127.0.0.1:"+port)
	}
	sort.Strings(want)
	for {
		seen := map[string]bool{}
		for i := 0; i < 30; i++ {
			var server peer.Peer
			callCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
			if _, err := grpc_health_v1.NewHealthClient(conn).Check(callCtx, &grpc_health_v1.HealthCheckRequest{}, grpc.Peer(&server)); err == nil {
				seen[server.Addr.String()] = true
			}
			cancel()
		}
		got := []string{}
		for address := range seen {
			got = append(got, address)
		}
		sort.Strings(got)
		if strings.Join(got, " ") == strings.Join(want, " ") {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("reached %v, not %v", got, want)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
