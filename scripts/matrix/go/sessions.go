// Lease holders: one clientv3 client and one concurrency.Session each. An interceptor
// observes their keep-alive streams without changing them.
package main

import (
	"context"
	"log"
	"math/rand/v2"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
)

// The mutex also guards the fields of each holder.
var observed = struct {
	sync.Mutex
	lost        int
	latenciesMs []float64
	leaderTerms map[uint64]bool
	endpoints   map[uint64]string
}{leaderTerms: map[uint64]bool{}, endpoints: map[uint64]string{}}

func observe(update func()) {
	observed.Lock()
	defer observed.Unlock()
	update()
}

type settings struct {
	ttlSeconds    int
	keepAlive     time.Duration
	requireLeader bool
}

type holder struct {
	settings
	number int
	// The member that sent the latest response.
	member uint64
	// When the first request without a response was sent; zero if there is none.
	waitingSince time.Time
}

// The holders are given the endpoints, which are the members' own or one address for all.
func runSessions(members, endpoints []string, count int, settings settings) {
	for _, member := range members {
		go pollLeader(member)
	}
	holders := make([]*holder, count)
	var started sync.WaitGroup
	for i := range holders {
		holders[i] = &holder{settings: settings, number: i}
		// Spreads the holders over one renewal period, which clientv3 extends by up to 500 ms.
		period := time.Duration(settings.ttlSeconds)*time.Second/3 + 500*time.Millisecond
		started.Go(func() {
			holders[i].start(endpoints, period*time.Duration(i+1)/time.Duration(count))
		})
	}
	started.Wait()
	report(map[string]any{"sessionsAt": countByEndpoint(holders)})

	awaitLine()
	log.Print("the fault starts")
	termsBefore := 0
	observe(func() {
		if observed.lost > 0 {
			log.Fatalf("%d sessions were lost before the fault; run the row on a less busy host", observed.lost)
		}
		observed.latenciesMs, termsBefore = []float64{}, len(observed.leaderTerms)
	})

	awaitLine()
	observe(func() {
		for _, h := range holders {
			h.endWait()
		}
		changes := len(observed.leaderTerms) - termsBefore
		report(map[string]any{"lost": observed.lost, "latenciesMs": observed.latenciesMs, "leaderChanges": changes})
	})
}

// Waits until each holder's endpoint is known, which takes its first renewal and a status response from that member.
func countByEndpoint(holders []*holder) map[string]int {
	deadline := time.Now().Add(10 * time.Second)
	for {
		counts := map[string]int{}
		observe(func() {
			for _, h := range holders {
				counts[observed.endpoints[h.member]]++
			}
		})
		unknown := counts[""]
		if unknown == 0 {
			return counts
		}
		if time.Now().After(deadline) {
			log.Fatalf("the members of %d sessions did not respond before the fault; run the row on a less busy host", unknown)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (h *holder) start(endpoints []string, delay time.Duration) {
	// Go merges concurrent lookups of a name, which would give all holders the same member.
	time.Sleep(time.Duration(h.number) * 20 * time.Millisecond)
	client := connect(clientv3.Config{
		Endpoints:            endpoints,
		DialKeepAliveTime:    h.keepAlive,
		DialKeepAliveTimeout: h.keepAlive / 5,
		DialOptions:          []grpc.DialOption{grpc.WithChainStreamInterceptor(h.intercept)},
	})
	// Connects to all members first, so that the streams do not all go to the fastest one.
	client.ActiveConnection().Connect()
	time.Sleep(delay)
	sessionCtx := ctx
	if h.requireLeader {
		sessionCtx = clientv3.WithRequireLeader(ctx)
	}
	session := must(concurrency.NewSession(client, concurrency.WithTTL(h.ttlSeconds), concurrency.WithContext(sessionCtx)))
	if h.number%3 == 0 {
		go writeSteadily(client)
	}
	go func() {
		<-session.Done()
		observe(func() {
			observed.lost++
			h.endWait()
			h.log("LOST")
		})
	}()
}

// Records the latency of the pending renewal. If no response arrived, that is the time waited so far.
func (h *holder) endWait() {
	if h.waitingSince.IsZero() {
		return
	}
	wait := time.Since(h.waitingSince)
	h.waitingSince = time.Time{}
	observed.latenciesMs = append(observed.latenciesMs, wait.Seconds()*1000)
	if wait > 250*time.Millisecond {
		h.log("waited " + wait.Round(time.Millisecond).String())
	}
}

func (h *holder) log(event string) {
	log.Printf("session %d (last response from %s): %s", h.number, observed.endpoints[h.member], event)
}

func (h *holder) intercept(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	if err != nil {
		return nil, err
	}
	return observedStream{stream, h}, nil
}

type observedStream struct {
	grpc.ClientStream
	*holder
}

func (s observedStream) SendMsg(message any) error {
	observe(func() {
		if s.waitingSince.IsZero() {
			s.waitingSince = time.Now()
		}
	})
	return s.ClientStream.SendMsg(message)
}

func (s observedStream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	observe(func() {
		if err != nil {
			s.log("stream ended: " + err.Error())
			return
		}
		response := message.(*pb.LeaseKeepAliveResponse)
		s.member = response.GetHeader().GetMemberId()
		s.endWait()
		if response.TTL <= 0 {
			s.log("the lease has expired")
		}
	})
	return err
}

// Records each term in which this member is the leader.
func pollLeader(endpoint string) {
	remote := pb.NewMaintenanceClient(connect(clientv3.Config{Endpoints: []string{endpoint}}).ActiveConnection())
	for range time.Tick(250 * time.Millisecond) {
		status, err := remote.Status(ctx, &pb.StatusRequest{})
		if err != nil {
			continue
		}
		observe(func() {
			observed.endpoints[status.Header.MemberId] = endpoint
			if status.Leader == status.Header.MemberId && !observed.leaderTerms[status.RaftTerm] {
				observed.leaderTerms[status.RaftTerm] = true
				log.Printf("%s leads term %d", endpoint, status.RaftTerm)
			}
		})
	}
}

// About one put per second. Without writes a disk fault would affect nothing. They also
// advance the client's round robin, so a new stream may return to the member that ended the last.
func writeSteadily(client *clientv3.Client) {
	for {
		time.Sleep(rand.N(2 * time.Second))
		go func() {
			limited, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			if _, err := client.Put(limited, "steady", "value"); err != nil {
				log.Printf("put: %v", err)
			}
		}()
	}
}
