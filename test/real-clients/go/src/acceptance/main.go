// This program runs acceptance scenarios with etcd's unmodified Go client.
//
//	acceptance <host:port,…> <prefix> <scenario>…
//
// The scenarios run concurrently, each under its own prefix, and print lines of the form `scenario: …`. The output is the
// same for every compatible server, because revisions are relative and IDs are omitted. A line `scenario? …` requests an
// action from the caller, which confirms it with a line on standard input. If a scenario fails, the program exits with 1.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"sort"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.uber.org/zap"
)

type scenario struct {
	name      string
	endpoints []string
	client    *clientv3.Client
	prefix    string
	lines     []string
}

var scenarios = map[string]func(*scenario){
	"txn":           txn,
	"rejectedRead":  rejectedRead,
	"stm":           stm,
	"session":       session,
	"mutex":         mutex,
	"election":      election,
	"watch":         watch,
	"resume":        resume,
	"keepAliveOnce": keepAliveOnce,
	"leases":        leases,
	"channels":      channels,
	"requireLeader": requireLeader,
	"kubernetes":    kubernetes,
}

var stdin = bufio.NewReader(os.Stdin)
var output sync.Mutex

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "acceptance <endpoints> <prefix> <scenario>...")
		os.Exit(2)
	}
	endpoints := strings.Split(os.Args[1], ",")
	var wg sync.WaitGroup
	for _, name := range os.Args[3:] {
		run, known := scenarios[name]
		if !known {
			fail(name, "no such scenario")
		}
		s := &scenario{name: name, endpoints: endpoints, prefix: os.Args[2] + "/" + name + "/"}
		s.client = s.connect(endpoints)
		wg.Add(1)
		go func() {
			defer wg.Done()
			run(s)
			s.client.Close()
			output.Lock()
			fmt.Println(strings.Join(s.lines, "\n"))
			output.Unlock()
		}()
	}
	wg.Wait()
}

func (s *scenario) connect(endpoints []string) *clientv3.Client {
	quiet := zap.NewProductionConfig()
	quiet.Level = zap.NewAtomicLevelAt(zap.FatalLevel)
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 10 * time.Second, LogConfig: &quiet})
	s.must(err)
	return client
}

// record adds a line to the transcript.
func (s *scenario) record(format string, values ...interface{}) {
	s.lines = append(s.lines, s.name+": "+fmt.Sprintf(format, values...))
}

// request asks the caller to perform an action, and waits until it is done.
func (s *scenario) request(action string) {
	output.Lock()
	defer output.Unlock()
	fmt.Println(s.name + "? " + action)
	_, err := stdin.ReadString('\n')
	s.must(err)
}

func (s *scenario) must(err error) {
	if err != nil {
		fail(s.name, strings.Join(append(s.lines, err.Error()), "\n"))
	}
}

func fail(name, reason string) {
	fmt.Fprintf(os.Stderr, "%s: failed: %s\n", name, reason)
	os.Exit(1)
}

func withTimeout(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}

func (s *scenario) put(key, value string, opts ...clientv3.OpOption) *clientv3.PutResponse {
	ctx, cancel := withTimeout(10 * time.Second)
	defer cancel()
	response, err := s.client.Put(ctx, s.prefix+key, value, opts...)
	s.must(err)
	return response
}

func (s *scenario) get(key string, opts ...clientv3.OpOption) *clientv3.GetResponse {
	ctx, cancel := withTimeout(10 * time.Second)
	defer cancel()
	response, err := s.client.Get(ctx, s.prefix+key, opts...)
	s.must(err)
	return response
}

func (s *scenario) grant(ttl int64) clientv3.LeaseID {
	ctx, cancel := withTimeout(10 * time.Second)
	defer cancel()
	response, err := s.client.Grant(ctx, ttl)
	s.must(err)
	return response.ID
}

// keys returns the scenario's keys that start with subPrefix, sorted and with their values.
func (s *scenario) keys(subPrefix string) string {
	pairs := []string{}
	for _, kv := range s.get(subPrefix, clientv3.WithPrefix()).Kvs {
		pairs = append(pairs, strings.TrimPrefix(string(kv.Key), s.prefix)+"="+string(kv.Value))
	}
	sort.Strings(pairs)
	return strings.Join(pairs, " ")
}

// eventually waits until the condition is true, for at most 15 s.
func (s *scenario) eventually(description string, condition func() bool) {
	for end := time.Now().Add(15 * time.Second); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			fail(s.name, "timed out waiting until "+description)
		}
	}
}
