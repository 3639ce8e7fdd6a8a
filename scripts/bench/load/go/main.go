// Runs one measurement with etcd's Go client.
// The argument is a GoLoadSpec (../go-load.ts) and the output a Measurement (../meter.ts), both as JSON.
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
	Window      int
	Watchers    int
	WarmSeconds float64
	Seconds     float64
	Pids        []int
	Credentials *struct{ CA, Cert, Key, User, Password string }
}

func main() {
	var spec loadSpec
	must(json.Unmarshal([]byte(os.Args[1]), &spec))
	m := &meter{pids: spec.Pids}
	runLoad(spec, m)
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
