package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// withCredentials adds certificates and a user, if the cluster requires them.
func withCredentials(config clientv3.Config) clientv3.Config {
	file := os.Getenv("COMPAT_CERT")
	if file == "" {
		return config
	}
	pair, err := tls.LoadX509KeyPair(file, os.Getenv("COMPAT_KEY"))
	if err != nil {
		panic(err)
	}
	caCert, err := os.ReadFile(os.Getenv("COMPAT_CACERT"))
	if err != nil {
		panic(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(caCert)
	config.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots}
	config.Username, config.Password = "root", os.Getenv("COMPAT_PASSWORD")
	return config
}
