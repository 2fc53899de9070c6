// Prints the messages on a topic. It continues after a restart of its agent or of itself, because it keeps its cursor in
// a file. Usage: follow TOPIC FILE
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/local"
	"google.golang.org/grpc/status"
)

const retryInterval = 200 * time.Millisecond

type follower struct {
	agent       AgentClient
	topic, file string
	isWaiting   bool
}

// listen handles the events of one call. It returns nil if the agent is stopping, away or starting.
func (f *follower) listen() error {
	request := &ListenRequest{Topics: &ListenRequest_Topic{Topic: f.topic}}
	if cursor, err := os.ReadFile(f.file); err == nil {
		request.Start = &ListenRequest_Cursor{Cursor: cursor}
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}

	events, err := f.agent.Listen(context.Background(), request, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	for err == nil {
		var event *ListenEvent
		if event, err = events.Recv(); err == nil {
			err = f.handle(event)
		}
	}

	if err == io.EOF || status.Code(err) == codes.Unavailable {
		return nil
	}
	return err
}

// handle saves the cursor only after it has written the event. After a crash in between, the message comes again.
func (f *follower) handle(event *ListenEvent) error {
	f.isWaiting = false
	for _, gap := range event.Gaps {
		if _, err := fmt.Fprintf(os.Stderr, "up to %d messages are no longer stored\n", gap.Count); err != nil {
			return err
		}
	}
	for _, rumor := range event.Rumors {
		if _, err := fmt.Printf("%q\n", rumor.Payload); err != nil {
			return err
		}
	}

	draft, err := os.OpenFile(f.file+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	defer draft.Close()

	if _, err := draft.Write(event.Cursor); err != nil {
		return err
	}
	return os.Rename(draft.Name(), f.file)
}

func run() error {
	if len(os.Args) != 3 {
		return errors.New("usage: follow TOPIC FILE")
	}
	address := os.Getenv("ROUNDELAY_AGENT")
	if address == "" {
		address = "127.0.0.1:7464"
	}

	reconnect := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: retryInterval, MaxDelay: retryInterval},
		MinConnectTimeout: 10 * time.Second,
	})
	connection, err := grpc.Dial(address, grpc.WithTransportCredentials(local.NewCredentials()), reconnect)
	if err != nil {
		return err
	}
	defer connection.Close()

	f := follower{agent: NewAgentClient(connection), topic: os.Args[1], file: os.Args[2]}
	for {
		if err := f.listen(); err != nil {
			return err
		}

		if !f.isWaiting {
			fmt.Fprintln(os.Stderr, "waiting for the agent")
		}
		f.isWaiting = true
		time.Sleep(retryInterval)
	}
}

func main() {
	fmt.Fprintln(os.Stderr, run())
	os.Exit(1)
}
