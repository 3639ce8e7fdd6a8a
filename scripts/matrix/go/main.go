// The Go programs of the chaos matrix. Each writes JSON lines to standard output.
//
//	matrix sessions MEMBERS ENDPOINTS COUNT TTL_SECONDS KEEPALIVE_SECONDS REQUIRE_LEADER
//	matrix load ENDPOINTS KIND
//	matrix disk DELAY_MS COMMAND...
//
// sessions and load print a line when they are ready, start at the first line of
// standard input, and print their result at the second.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var (
	ctx   = context.Background()
	stdin = bufio.NewReader(os.Stdin)
)

func main() {
	log.SetFlags(log.Ltime | log.Lmicroseconds | log.LUTC)
	args := os.Args[2:]
	number := func(i int) int { return must(strconv.Atoi(args[i])) }
	switch os.Args[1] {
	case "sessions":
		runSessions(strings.Split(args[0], ","), strings.Split(args[1], ","), number(2), settings{number(3), time.Duration(number(4)) * time.Second, args[5] == "true"})
	case "load":
		runLoad(strings.Split(args[0], ","), args[1])
	case "disk":
		runWithSlowDisk(time.Duration(number(0))*time.Millisecond, args[1:])
	default:
		log.Fatalf("unknown program %q", os.Args[1])
	}
}

func connect(config clientv3.Config) *clientv3.Client {
	config.Logger = zap.NewNop()
	return must(clientv3.New(config))
}

func report(fields map[string]any) {
	check(json.NewEncoder(os.Stdout).Encode(fields))
}

func awaitLine() {
	must(stdin.ReadString('\n'))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
