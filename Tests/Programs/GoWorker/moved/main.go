// The twin of Tests/Python/migration/moved_worker.py for the Go SDK, with the same arguments and output.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

var role = os.Args[1]
var logger = slog.New(slog.DiscardHandler)

func Once(ctx context.Context, step string) (string, error) {
	fmt.Println(activity.GetInfo(ctx).WorkflowExecution.ID, step)
	return role, nil
}

func Retried(ctx context.Context) (detail string, err error) {
	info := activity.GetInfo(ctx)
	fmt.Printf("%s retried-%d\n", info.WorkflowExecution.ID, info.Attempt)
	if role == "source" {
		activity.RecordHeartbeat(ctx, "half")
		return "", temporal.NewApplicationError("only the target can do this", "Again")
	}
	err = activity.GetHeartbeatDetails(ctx, &detail)
	return detail, err
}

func once(ctx workflow.Context, step string, queue string) (side string, err error) {
	ctx = workflow.WithRetryPolicy(workflow.WithTaskQueue(ctx, queue), temporal.RetryPolicy{MaximumAttempts: 1})
	for number := 1; ; number++ {
		err = workflow.ExecuteActivity(ctx, Once, fmt.Sprintf("%s-%d", step, number)).Get(ctx, &side)
		if !temporal.IsTimeoutError(err) {
			return side, err
		}
	}
}

func Moved(ctx workflow.Context, kind string, seconds int, policy int) (result []any, err error) {
	id, duration := workflow.GetInfo(ctx).WorkflowExecution.ID, time.Duration(seconds)*time.Second
	ctx = workflow.WithStartToCloseTimeout(ctx, 20*time.Second)
	var value any
	var child workflow.ChildWorkflowFuture
	if !workflow.IsReplaying(ctx) && (kind == "timer" || kind == "queued" || kind == "waits") {
		fmt.Println(id, "began")
	}
	switch kind {
	case "timer":
		began := workflow.Now(ctx)
		err = workflow.Sleep(ctx, duration)
		value = workflow.Now(ctx).Sub(began) >= duration
	case "retry":
		retries := temporal.RetryPolicy{InitialInterval: duration, BackoffCoefficient: 1}
		err = workflow.ExecuteActivity(workflow.WithRetryPolicy(ctx, retries), Retried).Get(ctx, &value)
	case "done":
		value, err = once(ctx, "first", "go")
	case "queued":
		value, err = once(ctx, "first", "go-target")
	case "parent":
		options := workflow.ChildWorkflowOptions{WorkflowID: id + "-child", ParentClosePolicy: enums.ParentClosePolicy(policy)}
		child = workflow.ExecuteChildWorkflow(workflow.WithChildOptions(ctx, options), Moved, "waits", 0, 0)
	}
	if err != nil {
		return nil, err
	}
	workflow.GetSignalChannel(ctx, "finish").Receive(ctx, nil)
	if child != nil {
		if err = child.SignalChildWorkflow(ctx, "finish", nil).Get(ctx, nil); err == nil {
			err = child.Get(ctx, &value)
		}
		if err != nil {
			return nil, err
		}
	}
	side, err := once(ctx, "last", "go")
	signals, number := []int{}, 0
	for workflow.GetSignalChannel(ctx, "add").ReceiveAsync(&number) {
		signals = append(signals, number)
	}
	return []any{value, side, signals}, err
}

func must(err error, what string) {
	if err != nil {
		log.Fatal(what, ": ", err)
	}
}

func replay(folder string) {
	replayer := worker.NewWorkflowReplayer()
	replayer.RegisterWorkflow(Moved)
	files, err := os.ReadDir(folder)
	must(err, folder)
	for _, file := range files {
		bytes, err := os.ReadFile(filepath.Join(folder, file.Name()))
		must(err, file.Name())
		events := &history.History{}
		must(events.Unmarshal(bytes), file.Name())
		options := worker.ReplayWorkflowHistoryOptions{OriginalExecution: workflow.Execution{ID: file.Name()}}
		must(replayer.ReplayWorkflowHistoryWithOptions(logger, events, options), file.Name())
		fmt.Println(file.Name(), "replayed")
	}
}

func main() {
	if role == "replay" {
		replay(os.Args[2])
		return
	}
	connection, err := client.Dial(client.Options{HostPort: os.Args[2], Logger: logger})
	must(err, os.Args[2])
	if role == "target" {
		second := worker.New(connection, "go-target", worker.Options{DisableWorkflowWorker: true})
		second.RegisterActivity(Once)
		must(second.Start(), "go-target")
	}
	first := worker.New(connection, "go", worker.Options{WorkerStopTimeout: time.Minute, MaxConcurrentWorkflowTaskPollers: 10})
	first.RegisterWorkflow(Moved)
	first.RegisterActivity(Once)
	first.RegisterActivity(Retried)
	must(first.Run(worker.InterruptCh()), "go")
}
