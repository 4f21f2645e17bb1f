// Writes each key once, and compares the store with the acknowledgements and the events.

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const prefix = "app/keys/"

type keys struct {
	count        atomic.Int64
	expired      atomic.Int64
	acknowledged sync.Map
	watchers     []*watcher
}

func (k *keys) watch(client clientv3.Watcher, options ...clientv3.OpOption) {
	k.watchers = append(k.watchers, watch(client, options...))
}

func (k *keys) write(call func(key string) error) error {
	key := fmt.Sprint(prefix, k.count.Add(1))
	err := call(key)
	if err == nil {
		k.acknowledged.Store(key, nil)
	}
	return err
}

func (k *keys) put(ctx context.Context, client *clientv3.Client) error {
	return k.write(func(key string) error {
		_, err := client.Put(ctx, key, "")
		return err
	})
}

func (k *keys) putInTxn(ctx context.Context, client *clientv3.Client) error {
	return k.write(func(key string) error {
		_, err := client.Txn(ctx).Then(clientv3.OpPut(key, "")).Commit()
		return err
	})
}

// putHastily has a deadline that often expires while the put is under way. That is no failure.
// A patient put follows it, or a slow machine would get more writes than it can ever finish.
func (k *keys) putHastily(ctx context.Context, client *clientv3.Client) error {
	err := within(rand.N(36*time.Millisecond), func(ctx context.Context) error { return k.put(ctx, client) })
	if errors.Is(err, context.DeadlineExceeded) {
		k.expired.Add(1)
		return k.put(ctx, client)
	}
	return err
}

func (k *keys) check(client *clientv3.Client) {
	// Only a watcher that has survived all faults gets this key.
	eventually("a last put", func() bool {
		return within(patience, func(ctx context.Context) error { return k.put(ctx, client) }) == nil
	})
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	inOrder := clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortAscend)
	stored, err := client.Get(ctx, prefix, clientv3.WithPrefix(), inOrder)
	must("list the keys", err)
	for _, kv := range stored.Kvs {
		if kv.Version != 1 {
			log.Fatalf("%s was written %d times", kv.Key, kv.Version)
		}
		k.acknowledged.Delete(string(kv.Key))
	}
	for key := range k.acknowledged.Range {
		log.Fatalf("%s was acknowledged, but is not stored", key)
	}
	for _, watcher := range k.watchers {
		watcher.check(stored.Kvs)
	}
	log.Printf("%d keys were written once and watched; %d deadlines expired", len(stored.Kvs), k.expired.Load())
}
