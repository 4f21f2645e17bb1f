// Measures how soon many clients with passwords are served again after a rolling restart.

package main

import (
	"context"
	"log"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const servedWithin = time.Minute

func crowd() {
	clients := make([]*clientv3.Client, *crowdSize)
	watchers := make([]*watcher, *crowdSize)
	start := time.Now()
	allAtOnce(func(i int) {
		clients[i] = connect(i, runTimeMax)
		watchers[i] = watch(clients[i])
	})
	log.Printf("%d clients of %d users watch after %.1f s", *crowdSize, *users, time.Since(start).Seconds())

	start = time.Now()
	for node := range nodes {
		please("restart %d", node)
	}
	log.Printf("the rolling restart took %.1f s", time.Since(start).Seconds())

	start = time.Now()
	_, err := clients[0].Put(context.Background(), prefix, "")
	must("put", err)
	allAtOnce(func(i int) {
		_, err := clients[i].Get(context.Background(), prefix)
		must("get", err)
		for len(watchers[i].events()) == 0 {
			time.Sleep(100 * time.Millisecond)
		}
	})
	took := time.Since(start)
	log.Printf("all had an answer and an event %.1f s later", took.Seconds())
	if took > servedWithin {
		log.Fatalf("that is more than %v", servedWithin)
	}
}

func allAtOnce(call func(i int)) {
	var calls sync.WaitGroup
	for i := range *crowdSize {
		calls.Go(func() { call(i) })
	}
	calls.Wait()
}
