// Records the events of one watch, which only the client library resumes.

package main

import (
	"context"
	"log"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

type watcher struct {
	mutex sync.Mutex
	seen  []*mvccpb.KeyValue
}

// watch returns when the node has created the watcher.
func watch(client clientv3.Watcher, options ...clientv3.OpOption) *watcher {
	w := &watcher{}
	responses := client.Watch(context.Background(), prefix, append(options, clientv3.WithPrefix())...)
	go func() {
		for response := range responses {
			must("a watch ended", response.Err())
			w.mutex.Lock()
			for _, event := range response.Events {
				w.seen = append(w.seen, event.Kv)
			}
			w.mutex.Unlock()
		}
		log.Fatal("a watch ended without an error")
	}()
	return w
}

func (w *watcher) events() []*mvccpb.KeyValue {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.seen
}

// check allows further events at the end: a write of unknown outcome may take effect late.
func (w *watcher) check(stored []*mvccpb.KeyValue) {
	for i, kv := range stored {
		eventually("the event of "+string(kv.Key), func() bool { return len(w.events()) > i })
		if got := w.events()[i]; got.ModRevision != kv.ModRevision || string(got.Key) != string(kv.Key) {
			log.Fatalf("a watcher got %v instead of %v", got, kv)
		}
	}
}
