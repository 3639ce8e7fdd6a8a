// One measurement by etcd's own Go client, or through a Kubernetes API server: load <part as JSON>.
// Reads a Part of ../part.ts and prints a Measured of ../meter.ts.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

type part struct {
	Kind        string
	Endpoints   []string
	Connections int
	Clients     int
	Window      int
	Watchers    int
	Leases      int
	WarmSeconds float64
	Seconds     float64
	Pids        []int
	// The program of the API server.
	APIServer string
}

func main() {
	var p part
	must(json.Unmarshal([]byte(os.Args[1]), &p))
	go endOnSignal()
	m := &meter{pids: p.Pids}
	if p.APIServer == "" {
		etcdLoad(p, m)
	} else {
		kubernetesLoad(p, m)
	}
	must(json.NewEncoder(os.Stdout).Encode(m.result()))
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}

// What has to be ended or removed, even after an error.
var (
	cleanUps    []func()
	cleanUpLock sync.Mutex
)

func atEnd(step func()) {
	cleanUpLock.Lock()
	defer cleanUpLock.Unlock()
	cleanUps = append(cleanUps, step)
}

func endOnSignal() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	must(fmt.Errorf("the load is ended: %v", <-signals))
}

func cleanUp() {
	cleanUpLock.Lock()
	defer cleanUpLock.Unlock()
	for i := len(cleanUps) - 1; i >= 0; i-- {
		cleanUps[i]()
	}
	cleanUps = nil
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		cleanUp()
		os.Exit(1)
	}
}
