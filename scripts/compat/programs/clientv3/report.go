package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"
)

// The runner reads these lines of tab-separated fields:
//
//	passed  CHECK   the result, which must be the same on etcd
//	failed  CHECK   the reason
//	ask     ACTION  an action, which the runner acknowledges with a line on stdin

const checkTimeout = 45 * time.Second

var stdin = bufio.NewReader(os.Stdin)

// check runs one check and reports its result. A check that times out fails.
func check(name string, run func(context.Context) (string, error)) {
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	type result struct {
		observed string
		err      error
	}
	results := make(chan result, 1)
	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				results <- result{"", fmt.Errorf("panic: %v", cause)}
			}
		}()
		observed, err := run(ctx)
		results <- result{observed, err}
	}()
	select {
	case r := <-results:
		if r.err != nil {
			emit("failed", name, r.err.Error())
		} else {
			emit("passed", name, r.observed)
		}
	case <-time.After(checkTimeout + 5*time.Second):
		emit("failed", name, fmt.Sprint("timed out after ", checkTimeout))
	}
}

// requestAction asks the runner to act on the cluster, and waits until it is done.
func requestAction(action string) {
	emit("ask", action)
	if _, err := stdin.ReadString('\n'); err != nil {
		os.Exit(1)
	}
}

func emit(fields ...string) {
	for i, field := range fields {
		fields[i] = strings.Join(strings.Fields(field), " ")
	}
	fmt.Println(strings.Join(fields, "\t"))
}
