// A worker of the Go SDK for Tests/Python/access/test_jwt_workers.py. Arguments: the node's address, and a file with the current token.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

func Twice(number int) (int, error) { return 2 * number, nil }

func Doubles(ctx workflow.Context, number int) (result int, err error) {
	ctx = workflow.WithStartToCloseTimeout(ctx, 10*time.Second)
	err = workflow.ExecuteActivity(ctx, Twice, number).Get(ctx, &result)
	return result, err
}

func currentToken(context.Context) (string, error) {
	token, err := os.ReadFile(os.Args[2])
	return string(token), err
}

func main() {
	connection, err := client.Dial(client.Options{
		HostPort:          os.Args[1],
		Credentials:       client.NewAPIKeyDynamicCredentials(currentToken),
		ConnectionOptions: client.ConnectionOptions{TLSDisabled: true},
	})
	if err != nil {
		log.Fatal(err)
	}
	doubler := worker.New(connection, "doubles", worker.Options{})
	doubler.RegisterWorkflow(Doubles)
	doubler.RegisterActivity(Twice)
	if err := doubler.Run(worker.InterruptCh()); err != nil {
		log.Fatal(err)
	}
}
