// Renewals at the highest rate that the server allows.
package main

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Each client has a stream and its own leases. It renews them all, and waits for the responses.
// The stream records the latencies, which count from its last request.
func renewRepeatedly(spec loadSpec, m *meter, all connections) {
	ids := grantAll(spec, all)
	perClient := len(ids) / spec.Clients
	streams := make([]pb.Lease_LeaseKeepAliveClient, spec.Clients)
	for n := range streams {
		stream, err := pb.NewLeaseClient(all.pick(n).ActiveConnection()).LeaseKeepAlive(ctx)
		must(err)
		streams[n] = stream
	}
	m.closedLoop(spec, func(client int) {
		for _, id := range ids[client*perClient:][:perClient] {
			must(streams[client].Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}))
		}
		for range perClient {
			response, err := streams[client].Recv()
			must(err)
			if response.TTL <= 0 {
				must(errShortTTL)
			}
		}
	})
	callAll(len(ids), setupConcurrency, func(n int) {
		_, err := all.pick(n).Revoke(ctx, ids[n])
		must(err)
	})
}
