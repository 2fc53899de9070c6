// Saves a backup under the lock "nightly", and stops if the lock is lost. Usage: backup [PARTS]
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/local"
)

const (
	checkInterval = 50 * time.Millisecond
	callTimeout   = 10 * time.Second
)

var errLockLost = errors.New("lost the lock")

// bootClock reads the clock of the agent's deadlines, in nanoseconds. It counts while the machine sleeps.
func bootClock() uint64 {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		panic(err)
	}
	return uint64(now.Nano())
}

// lease follows the events of one lock.
type lease struct {
	events  Agent_LockClient
	granted *Granted
	// expiry is a fifth of the lease before the deadline, which leaves time to end the work.
	expiry atomic.Uint64
}

func (l *lease) hasTime() bool { return bootClock() < l.expiry.Load() }

// receive handles the next event. After an error, the lock is not held.
func (l *lease) receive() error {
	event, err := l.events.Recv()
	switch kind := event.GetKind().(type) {
	case *LockEvent_Granted:
		l.granted = kind.Granted
		l.renew(kind.Granted.DeadlineNs)
	case *LockEvent_Renewed:
		l.renew(kind.Renewed.DeadlineNs)
	case *LockEvent_Lost:
		return errors.New(kind.Lost.Reason)
	}
	return err
}

func (l *lease) renew(deadline uint64) {
	if grace := l.granted.LeaseMs * uint64(time.Millisecond) / 5; deadline > grace {
		l.expiry.Store(deadline - grace)
	}
}

// watch returns the reason once the lock is lost, or nil if done is closed before that.
func (l *lease) watch(done <-chan struct{}) error {
	lost := make(chan error, 1)
	go func() {
		var err error
		for err == nil {
			err = l.receive()
		}
		lost <- err
	}()
	// An agent that hangs cannot report the loss, so the clock decides, too.
	for l.hasTime() {
		select {
		case err := <-lost:
			return err
		case <-done:
			if l.hasTime() {
				return nil
			}
		case <-time.After(checkInterval):
		}
	}
	return errors.New("the agent did not renew it in time")
}

// acquire waits for a lock, which is held until ctx is cancelled.
func acquire(ctx context.Context, agent AgentClient, name string) (*lease, error) {
	asked := bootClock()
	status, err := agent.Status(ctx, &StatusRequest{})
	if err != nil {
		return nil, err
	}
	if status.ClockNs < asked || status.ClockNs > bootClock() {
		return nil, errors.New("the agent has another clock; locks need an agent on this machine")
	}
	held := &lease{}
	held.events, err = agent.Lock(ctx, &LockRequest{Lock: name})
	for err == nil && !held.hasTime() {
		err = held.receive()
	}
	return held, err
}

// withLock runs work under a lock. If the lock is lost, it cancels the context of the work and returns errLockLost.
func withLock(agent AgentClient, name string, work func(ctx context.Context, fence uint64) error) error {
	// The call has its own context: cancelling it releases the lock, so the work has to end first.
	call, release := context.WithCancel(context.Background())
	defer release()
	held, err := acquire(call, agent, name)
	if err != nil {
		return fmt.Errorf("cannot acquire the lock %s: %w", name, err)
	}
	working, stop := context.WithCancel(context.Background())
	loss := make(chan error, 1)
	go func() {
		loss <- held.watch(working.Done())
		stop()
	}()
	err = work(working, held.granted.Fence)
	stop()
	if reason := <-loss; reason != nil {
		return fmt.Errorf("%w %s: %v", errLockLost, name, reason)
	}
	return err
}

func backUp(ctx context.Context, parts int, fence uint64) error {
	for part := 1; part <= parts; part++ {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
			fmt.Printf("saved part %d with fencing token %d\n", part, fence)
		}
	}
	return nil
}

func run() (err error) {
	parts := 100
	if len(os.Args) > 1 {
		if parts, err = strconv.Atoi(os.Args[1]); err != nil {
			return err
		}
	}
	address := os.Getenv("ROUNDELAY_AGENT")
	if address == "" {
		address = "127.0.0.1:7464"
	}
	connection, err := grpc.Dial(address, grpc.WithTransportCredentials(local.NewCredentials()))
	if err != nil {
		return err
	}
	defer connection.Close()
	agent := NewAgentClient(connection)

	err = withLock(agent, "nightly", func(ctx context.Context, fence uint64) error { return backUp(ctx, parts, fence) })
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	_, err = agent.Publish(ctx, &PublishRequest{Topic: "backups", Payload: []byte("done")})
	return err
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		if errors.Is(err, errLockLost) {
			os.Exit(76)
		}
		os.Exit(1)
	}
}
