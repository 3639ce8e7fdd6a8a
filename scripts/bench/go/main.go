// Runs one measurement with etcd's Go client.
// Its argument and its output are JSON, with the types in ../go-load.ts.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"time"
)

type loadSpec struct {
	Kind        string
	Endpoints   []string
	Connections int
	Clients     int
	Leases      int
	Keys        int
	TTLSeconds  int64
	WarmSeconds float64
	Seconds     float64
	Pids        []int
	Credentials *struct{ CA, Cert, Key, User, Password string }
}

func main() {
	var spec loadSpec
	must(json.Unmarshal([]byte(os.Args[1]), &spec))
	m := &meter{pids: spec.Pids}
	all := connect(spec, m)
	var result any
	switch spec.Kind {
	case "sessions":
		holdSessions(spec, m, all)
		result = m.result()
	case "renewals":
		renewRepeatedly(spec, m, all)
		result = m.result()
	case "handOff":
		handOffLock(spec, m, all)
		result = m.result()
	case "grant", "timeToLive", "revoke":
		callEachLease(spec, m, all)
		result = m.result()
	case "fill":
		fill(spec, all)
	case "massExpiry":
		result = expireTogether(spec, all)
	}
	must(json.NewEncoder(os.Stdout).Encode(result))
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
