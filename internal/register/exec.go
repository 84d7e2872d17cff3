package register

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/script"
)

// maxCommands limits the commands that run at once. Further calls wait.
const maxCommands = 8

// runCommands starts the operator's command for each call, until ctx ends.
func (c *Client) runCommands(ctx context.Context, executor *script.Executor) {
	var running errgroup.Group
	running.SetLimit(maxCommands)
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case next := <-c.calls:
			running.Go(func() error {
				if a, err := c.runCommand(ctx, executor, next); err != nil {
					next.fail(err)
				} else {
					next.answer <- a
				}
				return nil
			})
		}
	}
}

func (c *Client) runCommand(ctx context.Context, executor *script.Executor, r call) (answer, error) {
	command, known := c.local.Commands[c.location.Name]
	if !known {
		return answer{}, fmt.Errorf(`no command is named %s; add command %[1]s "PROGRAM" to the register block in the node's raft block, and reload`, c.location.Name)
	}
	command.Timeout = requestTimeout
	command.Argv = append(slices.Clone(command.Argv), string(r.Do), r.Cell)
	if r.Do == opCreate {
		command.Argv = append(command.Argv, r.Value)
	}
	p, err := start(ctx, executor, command)
	if err != nil {
		return answer{}, err
	}
	defer context.AfterFunc(r.ctx, func() { p.stop(context.Cause(r.ctx)) })()
	p.in.Close()
	output, err := io.ReadAll(io.LimitReader(p.out, 2*MaxContent))
	if result := p.wait(requestTimeout); !result.Exited || result.Status != 0 {
		return answer{}, fmt.Errorf("the command %s", describe(result))
	}
	if err != nil {
		return answer{}, fmt.Errorf("read the command's output: %w", err)
	}
	return parseOutput(r.Do, strings.TrimSuffix(string(output), "\n"))
}

// parseOutput reads a command's answer. Exit status 0 alone proves nothing: a script that ignores
// an error must not win a cell.
func parseOutput(do operation, line string) (answer, error) {
	if do == opCreate {
		if line != "created" && line != "exists" {
			return answer{}, errors.New(`the command must print only "created" or "exists"`)
		}
		return answer{Created: line == "created"}, nil
	}
	if value, found := strings.CutPrefix(line, "found "); found {
		return answer{Found: true, Value: value}, nil
	}
	if line != "absent" {
		return answer{}, errors.New(`the command must print only "found VALUE" or "absent"`)
	}
	return answer{}, nil
}
