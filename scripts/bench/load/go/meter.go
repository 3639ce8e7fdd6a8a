// Operations, their latencies and the members' CPU time, as ../meter.ts measures them.
package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A clock tick of /proc (USER_HZ).
const tickSeconds = 0.01

type measured struct {
	Operations       int     `json:"operations"`
	Errors           int     `json:"errors"`
	FirstError       string  `json:"firstError"`
	Seconds          float64 `json:"seconds"`
	MsMedian         float64 `json:"msMedian"`
	MsP99            float64 `json:"msP99"`
	MsMax            float64 `json:"msMax"`
	MemberCPUSeconds float64 `json:"memberCpuSeconds"`
	LoadCores        float64 `json:"loadCores"`
}

type meter struct {
	pids    []int
	lock    sync.Mutex
	on      bool
	began   time.Time
	members float64
	own     float64
	times   []time.Duration
	seen    measured
}

func (m *meter) begin() {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.on, m.began, m.members, m.own = true, time.Now(), cpuSeconds(m.pids...), cpuSeconds(os.Getpid())
}

// Errors always count, even during the warm-up.
func (m *meter) done(sent time.Time, err error) {
	m.lock.Lock()
	defer m.lock.Unlock()
	if err != nil {
		if m.seen.Errors++; m.seen.Errors == 1 {
			m.seen.FirstError = err.Error()
		}
	} else if m.on {
		m.times = append(m.times, time.Since(sent))
	}
}

func (m *meter) end() {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.on = false
	m.seen.Seconds = time.Since(m.began).Seconds()
	m.seen.MemberCPUSeconds = cpuSeconds(m.pids...) - m.members
	m.seen.LoadCores = (cpuSeconds(os.Getpid()) - m.own) / m.seen.Seconds
}

func (m *meter) result() measured {
	m.lock.Lock()
	defer m.lock.Unlock()
	slices.Sort(m.times)
	if count := len(m.times); count > 0 {
		ms := func(at int) float64 { return m.times[at].Seconds() * 1000 }
		m.seen.Operations, m.seen.MsMedian, m.seen.MsP99, m.seen.MsMax = count, ms(count/2), ms(count*99/100), ms(count-1)
	}
	return m.seen
}

// Warms up, then measures clients that each call again as soon as they have an answer. A call gets its client's number.
func (m *meter) closedLoop(p part, call func(client int)) {
	var over atomic.Bool
	var clients sync.WaitGroup
	for client := range p.Clients {
		clients.Go(func() {
			for !over.Load() {
				call(client)
			}
		})
	}
	time.Sleep(seconds(p.WarmSeconds))
	m.begin()
	time.Sleep(seconds(p.Seconds))
	m.end()
	over.Store(true)
	clients.Wait()
}

// Makes the calls 0 to count-1, so many at once.
func callAll(count, atOnce int, call func(n int)) {
	var next atomic.Int64
	var lanes sync.WaitGroup
	for range atOnce {
		lanes.Go(func() {
			for n := int(next.Add(1)) - 1; n < count; n = int(next.Add(1)) - 1 {
				call(n)
			}
		})
	}
	lanes.Wait()
}

// 0 without /proc.
func cpuSeconds(pids ...int) float64 {
	ticks := 0
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0
		}
		// After the name in brackets: state is field 3, user and system time fields 14 and 15.
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		for _, field := range fields[11:13] {
			each, _ := strconv.Atoi(field)
			ticks += each
		}
	}
	return float64(ticks) * tickSeconds
}
