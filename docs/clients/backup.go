// Saves a backup under the lock "nightly", and stops if the lock is lost. Usage: backup [PARTS]
package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/local"
	"google.golang.org/grpc/status"
)

const (
	checkInterval = 50 * time.Millisecond
	retryInterval = 200 * time.Millisecond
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

// lease follows one lock, across restarts of its agent.
type lease struct {
	agent AgentClient
	// begun is closed when the work may begin, and lost when the lock has ended. fence and reason are set before.
	begun, lost chan struct{}
	fence       uint64
	reason      error
	// expiry is a fifth of the lease before the deadline, which leaves time to end the work.
	expiry atomic.Uint64
	// granted has the ticket of the current call. It is nil while the agent is away.
	granted atomic.Pointer[Granted]

	// Only follow uses these. Without a hold, the lock ends with its call.
	hold     string
	hasBegun bool
	grace    uint64
}

func (l *lease) hasTime() bool { return bootClock() < l.expiry.Load() }

// follow requests the lock, and resumes it whenever its call ends. It returns why the lock has ended.
func (l *lease) follow(ctx context.Context, name string) error {
	var id uint64
	if err := binary.Read(rand.Reader, binary.BigEndian, &id); err != nil {
		return err
	}

	for attempt := uint32(0); ctx.Err() == nil; attempt++ {
		request := &LockRequest{Lock: name, Hold: true, Resume: l.hold, RequestId: id, Attempt: attempt}
		if err := l.read(ctx, request); err != nil {
			return err
		}

		l.granted.Store(nil)
		if !l.hasBegun {
			// The agent undoes the earlier attempt, which it finds by the id of the request.
			l.hold = ""
		} else if l.hold == "" {
			return errors.New("the agent has stopped")
		}
		time.Sleep(retryInterval)
	}
	return ctx.Err()
}

// read handles the events of one call. It returns nil if the agent is stopping, away or starting.
func (l *lease) read(ctx context.Context, request *LockRequest) error {
	events, err := l.agent.Lock(ctx, request)
	if status.Code(err) == codes.Unavailable {
		return nil
	} else if err != nil {
		return err
	}

	for err == nil {
		var event *LockEvent
		event, err = events.Recv()

		switch kind := event.GetKind().(type) {
		case *LockEvent_Held:
			l.hold = kind.Held.Hold
		case *LockEvent_Granted:
			l.granted.Store(kind.Granted)
			l.renew(kind.Granted.DeadlineNs)
		case *LockEvent_Renewed:
			l.renew(kind.Renewed.DeadlineNs)
		case *LockEvent_Lost:
			return errors.New(kind.Lost.Reason)
		}
	}

	if status.Code(err) == codes.Unavailable || len(events.Trailer().Get("roundelay-outcome")) == 0 {
		return nil
	}
	return err
}

func (l *lease) renew(deadline uint64) {
	granted := l.granted.Load()
	// The first grant counts, because that of a resumed call may have a lease of 0.
	if !l.hasBegun {
		l.grace = granted.LeaseMs * uint64(time.Millisecond) / 5
	}
	if deadline > l.grace {
		l.expiry.Store(deadline - l.grace)
	}

	if !l.hasBegun && l.hasTime() {
		l.hasBegun = true
		l.fence = granted.Fence
		close(l.begun)
	}
}

// watch returns the reason once the lock is lost, or nil if done is closed before that.
func (l *lease) watch(done <-chan struct{}) error {
	// An agent that hangs or is away cannot report the loss, so the clock decides, too.
	for l.hasTime() {
		select {
		case <-l.lost:
			return l.reason
		case <-done:
			if l.hasTime() {
				return nil
			}
		case <-time.After(checkInterval):
		}
	}
	return errors.New("the agent did not renew it in time")
}

// unlock releases the lock. It waits for an agent that is away, until the lock is lost.
func (l *lease) unlock() {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()

	for l.hasTime() && ctx.Err() == nil {
		if granted := l.granted.Load(); granted != nil {
			if _, err := l.agent.Unlock(ctx, &UnlockRequest{Ticket: granted.Ticket}); err == nil {
				return
			}
		}

		select {
		case <-l.lost:
			return
		case <-time.After(retryInterval):
		}
	}
}

// acquire waits for a lock, which is held until ctx is cancelled.
func acquire(ctx context.Context, agent AgentClient, name string) (*lease, error) {
	asked := bootClock()
	state, err := agent.Status(ctx, &StatusRequest{})
	if err != nil {
		return nil, err
	}
	if state.ClockNs < asked || state.ClockNs > bootClock() {
		return nil, errors.New("the agent has another clock; locks need an agent on this machine")
	}

	held := &lease{agent: agent, begun: make(chan struct{}), lost: make(chan struct{})}
	go func() {
		held.reason = held.follow(ctx, name)
		close(held.lost)
	}()

	select {
	case <-held.begun:
		return held, nil
	case <-held.lost:
		return nil, held.reason
	}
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
	err = work(working, held.fence)
	stop()
	if reason := <-loss; reason != nil {
		return fmt.Errorf("%w %s: %v", errLockLost, name, reason)
	}

	held.unlock()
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

	reconnect := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: retryInterval, MaxDelay: retryInterval},
		MinConnectTimeout: callTimeout,
	})
	connection, err := grpc.Dial(address, grpc.WithTransportCredentials(local.NewCredentials()), reconnect)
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
	_, err = agent.Publish(ctx, &PublishRequest{Topic: "backups", Payload: []byte("done")}, grpc.WaitForReady(true))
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
