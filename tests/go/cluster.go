// Connects to the cluster, and asks the test to disturb it.

package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const nodes = 3

// connect logs in with a password. The client knows all nodes, and has no certificate.
func connect(number int, timeout time.Duration) *clientv3.Client {
	return connectTo(strings.Split(*endpoints, ","), number, timeout)
}

// logInAtEachNode lets restarted nodes hash the password. Under load that may outlast a lease.
func logInAtEachNode() {
	for url := range strings.SplitSeq(*endpoints, ",") {
		must("close a client", connectTo([]string{url}, 0, patience).Close())
	}
}

func connectTo(urls []string, number int, timeout time.Duration) *clientv3.Client {
	logging := zap.NewProductionConfig()
	logging.OutputPaths = []string{"client.log"}
	logging.DisableStacktrace = true
	user := number % *users
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   urls,
		TLS:         &tls.Config{RootCAs: authorities()},
		Username:    fmt.Sprint("user", user),
		Password:    fmt.Sprint("password", user),
		DialTimeout: timeout,
		LogConfig:   &logging,
	})
	must("log in", err)
	return client
}

func authorities() *x509.CertPool {
	pem, err := os.ReadFile(*caFile)
	must("read the CA", err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return roots
}

// please returns when the test has carried out the request.
func please(format string, arguments ...any) {
	fmt.Println("please", fmt.Sprintf(format, arguments...))
	_, err := fmt.Scanln(new(string))
	must("read the answer of the test", err)
}
