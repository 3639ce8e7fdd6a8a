// Connects etcd's Go client to the members.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const dialConcurrency = 8

var (
	ctx    = context.Background()
	prefix = fmt.Sprintf("bench/go.%d/", os.Getpid())
)

type connections []*clientv3.Client

func (all connections) pick(n int) *clientv3.Client { return all[n%len(all)] }

func connect(spec loadSpec, m *meter) connections {
	shared := clientv3.Config{DialTimeout: 30 * time.Second, Logger: zap.NewNop()}
	if c := spec.Credentials; c != nil {
		tls, err := transport.TLSInfo{TrustedCAFile: c.CA, CertFile: c.Cert, KeyFile: c.Key}.ClientConfig()
		must(err)
		shared.TLS, shared.Username, shared.Password = tls, c.User, c.Password
	}
	if spec.Kind == "sessions" || spec.Kind == "renewals" {
		shared.DialOptions = []grpc.DialOption{grpc.WithChainStreamInterceptor(m.timeStream)}
	}
	all := make(connections, spec.Connections)
	callAll(len(all), dialConcurrency, func(n int) {
		config := shared
		config.Endpoints = []string{spec.Endpoints[n%len(spec.Endpoints)]}
		client, err := clientv3.New(config)
		must(err)
		all[n] = client
	})
	return all
}
