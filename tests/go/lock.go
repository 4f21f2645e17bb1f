// Lets clients take turns at one lock, and checks that it never has two holders.

package main

import (
	"context"
	"errors"
	"log"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

type lock struct {
	holders atomic.Int64
}

// takeTurn uses a new session, so that a late unlock of an earlier turn cannot delete its key.
func (l *lock) takeTurn(ctx context.Context, client *clientv3.Client) (err error) {
	session, err := concurrency.NewSession(client, concurrency.WithContext(ctx))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, end(session)) }()
	mutex := concurrency.NewMutex(session, "app/lock")
	if err := mutex.Lock(ctx); err != nil {
		return err
	}
	if l.holders.Add(1) > 1 {
		log.Fatal("the lock has two holders")
	}
	time.Sleep(pause)
	l.holders.Add(-1)
	return mutex.Unlock(ctx)
}

// end insists, because a key that is left over blocks the others. It returns all errors on the way.
func end(session *concurrency.Session) (all error) {
	eventually("the end of a session", func() bool {
		err := session.Close()
		all = errors.Join(all, err)
		return err == nil || errors.Is(err, rpctypes.ErrLeaseNotFound)
	})
	return all
}
