// What happens to the cluster while clients write, watch, renew leases and take locks.

package main

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// planned restarts each node, first without a drain and then with one. No call may fail.
func planned() {
	clients, keys, load := start(false)
	leases := keepLeases(clients)
	for range rounds() {
		for node := range nodes {
			load.after("restart %d", node)
		}
		for node := range nodes {
			load.after("drain %d", node)
			load.after("restart %d", node)
		}
	}
	load.stop()
	leases.check()
	keys.check(clients[0])
}

// faults lets calls fail. Writes must still happen at most once, and watches must go on.
func faults() {
	clients, keys, load := start(true)
	leases := keepLeases(clients)
	for range 2 * rounds() {
		load.after("kill the leader")
		load.after("start all nodes")
	}
	logInAtEachNode()
	for _, client := range clients {
		for range 4 {
			load.repeat("hasty put", func(ctx context.Context) error { return keys.putHastily(ctx, client) })
		}
	}
	for range rounds() {
		load.after("throttle the leader")
	}
	load.stop()
	// The kills have driven the streams together. New ones go to each node in turn.
	for range nodes {
		keys.watch(clientv3.NewWatcher(clients[0]), clientv3.WithRev(1))
	}
	outage()
	leases.check()
	keys.check(clients[0])
}

// outage makes watchers log in again at a node that has no leader for longer than a call waits.
func outage() {
	please("kill the leader and a follower")
	if *long {
		time.Sleep(15 * time.Second)
	} else {
		time.Sleep(8 * time.Second)
	}
	please("start all nodes")
}

func start(mayFail bool) (clients []*clientv3.Client, _ *keys, _ *load) {
	keys, load, lock := &keys{}, &load{mayFail: mayFail}, &lock{}
	for number := range 4 {
		client := connect(number, patience)
		clients = append(clients, client)
		keys.watch(client)
	}
	for _, client := range clients {
		load.repeat("put", func(ctx context.Context) error { return keys.put(ctx, client) })
		load.repeat("txn", func(ctx context.Context) error { return keys.putInTxn(ctx, client) })
		load.repeat("lock", func(ctx context.Context) error { return lock.takeTurn(ctx, client) })
	}
	load.waitForProgress()
	return clients, keys, load
}

func rounds() int {
	if *long {
		return 5
	}
	return 1
}
