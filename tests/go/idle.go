// Checks that many idle clients, each with TLS and a watch, all get an event.

package main

import (
	"context"
	"crypto/tls"
	"log"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

func idle() {
	certificate, err := tls.LoadX509KeyPair(*certFile, *keyFile)
	must("read the certificate", err)
	config := clientv3.Config{
		Endpoints: strings.Split(*endpoints, ","),
		TLS:       &tls.Config{RootCAs: authorities(), Certificates: []tls.Certificate{certificate}},
		Logger:    zap.NewNop(),
	}
	var last *clientv3.Client
	watchers := make([]*watcher, *crowdSize)
	start := time.Now()
	for i := range watchers {
		last, err = clientv3.New(config)
		must("connect", err)
		watchers[i] = watch(last)
	}
	_, err = last.Put(context.Background(), prefix, "")
	must("put", err)
	for _, watcher := range watchers {
		eventually("the event", func() bool { return len(watcher.events()) > 0 })
	}
	log.Printf("%d clients had the event after %.1f s", len(watchers), time.Since(start).Seconds())
}
