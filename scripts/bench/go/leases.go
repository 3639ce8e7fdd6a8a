// Single lease calls: grant, time to live and revoke.
package main

import (
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Grants the leases and revokes them, and measures the call that spec.Kind names. A quarter as many warm up first.
// Calls go to the members in turn, so that one client's result does not depend on which member leads.
func callEachLease(spec loadSpec, m *meter, all connections) {
	for round, count := range []int{spec.Leases / 4, spec.Leases} {
		ids := make([]clientv3.LeaseID, count)
		phase := func(kind string, call func(n int) error) {
			if kind != spec.Kind {
				callAll(count, setupConcurrency, func(n int) { must(call(n)) })
				return
			}
			if round > 0 {
				m.begin()
				defer m.end()
			}
			callAll(count, spec.Clients, func(n int) {
				sent := time.Now()
				m.done(sent, call(n))
			})
		}
		phase("grant", func(n int) error {
			granted, err := all.pick(n).Grant(ctx, spec.TTLSeconds)
			if err == nil {
				ids[n] = granted.ID
			}
			return err
		})
		if spec.Kind == "timeToLive" {
			phase("timeToLive", func(n int) error {
				response, err := all.pick(n).TimeToLive(ctx, ids[n])
				if err == nil && response.TTL <= 0 {
					return errShortTTL
				}
				return err
			})
		}
		phase("revoke", func(n int) error {
			if ids[n] == clientv3.NoLease {
				return nil
			}
			_, err := all.pick(n).Revoke(ctx, ids[n])
			return err
		})
	}
}
