// One measurement by etcd's own Go client: load <part as JSON>.
// Reads a Part of ../part.ts and prints a Measured of ../meter.ts.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"time"
)

type part struct {
	Kind        string
	Endpoints   []string
	Connections int
	Clients     int
	Window      int
	Watchers    int
	WarmSeconds float64
	Seconds     float64
	Pids        []int
}

func main() {
	var p part
	must(json.Unmarshal([]byte(os.Args[1]), &p))
	m := &meter{pids: p.Pids}
	etcdLoad(p, m)
	must(json.NewEncoder(os.Stdout).Encode(m.result()))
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
