// Creates and lists through an unchanged Kubernetes API server for custom resources, which keeps them in the members.
package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

const (
	objectCount = 2000
	warmCount   = 500
	startTime   = time.Minute
	definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	definition  = `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"items.bench.test"},
		"spec":{"group":"bench.test","scope":"Namespaced","names":{"plural":"items","kind":"Item"},"versions":[{"name":"v1","served":true,
		"storage":true,"schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}`
	item = `{"apiVersion":"bench.test/v1","kind":"Item","metadata":{"name":"item-%d"},"spec":{"text":"%s"}}`
)

func items(namespace string) string { return "/apis/bench.test/v1/namespaces/" + namespace + "/items" }

func kubernetesLoad(p part, m *meter) {
	defer cleanUp()
	server := startAPIServer(p)
	server.until(http.MethodPost, definitions, definition)
	server.until(http.MethodGet, items("warm"), "")
	create := func(namespace string, count int) {
		callAll(count, p.Clients, func(n int) {
			sent := time.Now()
			m.done(sent, server.ask(http.MethodPost, items(namespace), fmt.Sprintf(item, n, value)))
		})
	}
	if p.Kind == "kubernetesCreate" {
		create("warm", warmCount)
		m.begin()
		create("measured", objectCount)
		m.end()
		return
	}
	create("measured", objectCount)
	m.closedLoop(p, func(int) {
		sent := time.Now()
		m.done(sent, server.ask(http.MethodGet, items("measured"), ""))
	})
}

type apiServer struct {
	address string
	log     string
	client  *http.Client
}

func startAPIServer(p part) apiServer {
	folder, err := os.MkdirTemp("", "leasehold-apiserver-")
	must(err)
	atEnd(func() { os.RemoveAll(folder) })
	write := func(name string, content []byte) string {
		must(os.WriteFile(filepath.Join(folder, name), content, 0o600))
		return filepath.Join(folder, name)
	}
	admin := adminCertificate()
	address := freeAddress()
	_, port, _ := net.SplitHostPort(address)
	// It insists on knowing a core API server, which it is told not to need: it gets its own address.
	core := write("core.json", fmt.Appendf(nil, `{"clusters":[{"name":"c","cluster":{"server":"https://%s"}}],"users":[{"name":"c","user":{"token":"none"}}],
		"contexts":[{"name":"c","context":{"cluster":"c","user":"c"}}],"current-context":"c"}`, address))
	command := exec.Command(p.APIServer,
		"--bind-address=127.0.0.1", "--secure-port="+port, "--cert-dir="+folder,
		"--etcd-servers="+strings.Join(p.Endpoints, ","), "--etcd-prefix=/"+prefix,
		"--client-ca-file="+write("admin.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: admin.Certificate[0]})),
		"--kubeconfig="+core, "--authentication-kubeconfig="+core, "--authorization-kubeconfig="+core,
		"--authentication-skip-lookup", "--enable-priority-and-fairness=false",
		"--disable-admission-plugins=NamespaceLifecycle,MutatingAdmissionPolicy,MutatingAdmissionWebhook,ValidatingAdmissionPolicy,ValidatingAdmissionWebhook",
		// With its cache, lists would not reach the members.
		fmt.Sprintf("--watch-cache=%t", p.Kind == "kubernetesCreate"))
	log, err := os.Create(filepath.Join(folder, "log"))
	must(err)
	command.Stdout, command.Stderr = log, log
	must(command.Start())
	atEnd(func() { command.Process.Kill(); command.Wait() })
	// The server makes its own certificate.
	secure := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{admin}}
	transport := &http.Transport{TLSClientConfig: secure, ForceAttemptHTTP2: true, DisableCompression: true}
	return apiServer{address, log.Name(), &http.Client{Transport: transport, Timeout: startTime}}
}

func (s apiServer) ask(method, path, body string) error {
	request, err := http.NewRequest(method, "https://"+s.address+path, strings.NewReader(body))
	must(err)
	request.Header.Set("Content-Type", "application/json")
	answer, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= 300 {
		said, _ := io.ReadAll(answer.Body)
		return fmt.Errorf("%s %s: %d %.200s", method, path, answer.StatusCode, said)
	}
	_, err = io.Copy(io.Discard, answer.Body)
	return err
}

// Asks until it succeeds.
func (s apiServer) until(method, path, body string) {
	end := time.Now().Add(startTime)
	for err := s.ask(method, path, body); err != nil; err = s.ask(method, path, body) {
		if time.Now().After(end) {
			said, _ := os.ReadFile(s.log)
			must(fmt.Errorf("the API server does not serve: %w\n%s", err, said[max(0, len(said)-1000):]))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// Its own authority, and in the group that may do everything.
func adminCertificate() tls.Certificate {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must(err)
	admin := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "bench", Organization: []string{"system:masters"}},
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	signed, err := x509.CreateCertificate(rand.Reader, admin, admin, public, private)
	must(err)
	return tls.Certificate{Certificate: [][]byte{signed}, PrivateKey: private}
}

// An address that was free a moment ago.
func freeAddress() string {
	probe, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer probe.Close()
	return probe.Addr().String()
}
