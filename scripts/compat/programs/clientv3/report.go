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
//	passed  CHECK  the result, which must be the same on etcd
//	failed  CHECK  the reason
//	ask     WHAT   an action, which the runner acknowledges with a line on stdin

const limit = 45 * time.Second

var answers = bufio.NewReader(os.Stdin)

// check runs one check and reports its result. A check that times out fails.
func check(name string, run func(context.Context) (string, error)) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	type end struct {
		saw string
		err error
	}
	ended := make(chan end, 1)
	go func() {
		defer func() {
			if broken := recover(); broken != nil {
				ended <- end{"", fmt.Errorf("panic: %v", broken)}
			}
		}()
		saw, err := run(ctx)
		ended <- end{saw, err}
	}()
	select {
	case e := <-ended:
		if e.err != nil {
			emit("failed", name, e.err.Error())
		} else {
			emit("passed", name, e.saw)
		}
	case <-time.After(limit + 5*time.Second):
		emit("failed", name, fmt.Sprint("timed out after ", limit))
	}
}

// requestAction has the runner act on the cluster, and waits until it is done.
func requestAction(what string) {
	emit("ask", what)
	if _, err := answers.ReadString('\n'); err != nil {
		os.Exit(1)
	}
}

func emit(fields ...string) {
	for i, field := range fields {
		fields[i] = strings.Join(strings.Fields(field), " ")
	}
	fmt.Println(strings.Join(fields, "\t"))
}
