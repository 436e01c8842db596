//go:build restate

// The workflow and its endpoint in Restate's Go SDK.
package main

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	restate "github.com/restatedev/sdk-go"
	"github.com/restatedev/sdk-go/server"
)

type Counter struct{}

func (Counter) Run(ctx restate.WorkflowContext, steps int) (int, error) {
	n := 0
	for range steps {
		next, err := restate.Run(ctx, func(restate.RunContext) (int, error) { return n + 1, nil })
		if err != nil {
			return 0, err
		}
		n = next
	}
	return n, nil
}

func connect(address string, steps int) func(string) int {
	go server.NewRestate().WithLogger(quiet, true).Bind(restate.Reflect(Counter{})).Start(context.Background(), "127.0.0.1:9080")
	time.Sleep(500 * time.Millisecond)
	web := http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}
	post := func(url, body string) string {
		answer := must(web.Post(url, "application/json", strings.NewReader(body)))
		defer answer.Body.Close()
		return string(must(io.ReadAll(answer.Body)))
	}
	post("http://127.0.0.1:9070/deployments", `{"uri":"http://127.0.0.1:9080","force":true}`)
	time.Sleep(time.Second)
	return func(id string) int {
		result := post("http://"+address+"/Counter/"+id+"/Run", strconv.Itoa(steps))
		if strings.Contains(result, "already invoked") { // the server has repeated the start after a failover
			answer := must(web.Get("http://" + address + "/restate/workflow/Counter/" + id + "/attach"))
			defer answer.Body.Close()
			result = string(must(io.ReadAll(answer.Body)))
		}
		return must(strconv.Atoi(result))
	}
}
