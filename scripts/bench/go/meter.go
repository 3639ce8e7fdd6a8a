// Measures operations, their latencies and the members' CPU time.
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

type measurement struct {
	Operations       int     `json:"operations"`
	Errors           int     `json:"errors"`
	FirstError       string  `json:"firstError"`
	Seconds          float64 `json:"seconds"`
	MsMedian         float64 `json:"msMedian"`
	MsP99            float64 `json:"msP99"`
	MemberCPUSeconds float64 `json:"memberCpuSeconds"`
}

type meter struct {
	pids      []int
	lock      sync.Mutex
	running   bool
	started   time.Time
	memberCPU float64
	latencies []time.Duration
	totals    measurement
}

func (m *meter) begin() {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.running, m.started, m.memberCPU = true, time.Now(), cpuSeconds(m.pids...)
}

// Errors always count, even during the warm-up.
func (m *meter) done(sent time.Time, err error) {
	m.lock.Lock()
	defer m.lock.Unlock()
	if err != nil {
		if m.totals.Errors++; m.totals.Errors == 1 {
			m.totals.FirstError = err.Error()
		}
	} else if m.running {
		m.latencies = append(m.latencies, time.Since(sent))
	}
}

func (m *meter) end() {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.running = false
	m.totals.Seconds = time.Since(m.started).Seconds()
	m.totals.MemberCPUSeconds = cpuSeconds(m.pids...) - m.memberCPU
}

func (m *meter) result() measurement {
	m.lock.Lock()
	defer m.lock.Unlock()
	slices.Sort(m.latencies)
	if count := len(m.latencies); count > 0 {
		ms := func(index int) float64 { return m.latencies[index].Seconds() * 1000 }
		m.totals.Operations, m.totals.MsMedian, m.totals.MsP99 = count, ms(count/2), ms(count*99/100)
	}
	return m.totals
}

// Warms up, then measures clients that each send their next request as soon as they have a response.
func (m *meter) closedLoop(spec loadSpec, call func(client int)) {
	var stopped atomic.Bool
	var clients sync.WaitGroup
	for client := range spec.Clients {
		clients.Go(func() {
			for !stopped.Load() {
				call(client)
			}
		})
	}
	time.Sleep(seconds(spec.WarmSeconds))
	m.begin()
	time.Sleep(seconds(spec.Seconds))
	m.end()
	stopped.Store(true)
	clients.Wait()
}

// Invokes call for 0 to count-1, with the given parallelism.
func callAll(count, parallelism int, call func(n int)) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range parallelism {
		workers.Go(func() {
			for n := int(next.Add(1)) - 1; n < count; n = int(next.Add(1)) - 1 {
				call(n)
			}
		})
	}
	workers.Wait()
}

// Returns the total CPU time of the processes, or 0 without /proc.
func cpuSeconds(pids ...int) float64 {
	ticks := 0
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0
		}
		// The fields after the parenthesized name start at number 3. User and system time are fields 14 and 15.
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		for _, field := range fields[11:13] {
			count, _ := strconv.Atoi(field)
			ticks += count
		}
	}
	return float64(ticks) * tickSeconds
}
