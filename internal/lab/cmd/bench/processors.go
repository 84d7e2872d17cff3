package main

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file gives each machine of a pair a processor of its own.

// processorEach follows the name of a product on such machines.
const processorEach = ", a processor each"

func twoProcessors() (processors []int, _ error) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return nil, err
	}
	if allowed.Count() < 2 {
		return nil, errors.New("each of the two machines needs a processor of its own")
	}
	for cpu := 0; len(processors) < 2; cpu++ {
		if allowed.IsSet(cpu) {
			processors = append(processors, cpu)
		}
	}
	return processors, nil
}

// setApart confines the machines, and returns the processor of each.
func setApart(machines []*netlab.Machine) ([]int, error) {
	processors, err := twoProcessors()
	for i := 0; i < len(machines) && err == nil; i++ {
		err = machines[i].UseProcessor(processors[i])
	}
	return processors, err
}

// confine does the same to a keepalived that runs outside its machine.
func confine(ctx context.Context, keepalived *netlab.Proc, cpu int) error {
	var only unix.CPUSet
	only.Set(cpu)
	return netlab.WaitFor(ctx, "keepalived's VRRP process", func() (err error) {
		tree := keepalived.Tree()
		if len(tree) < 2 {
			return fmt.Errorf("it has %d processes", len(tree))
		}
		for _, pid := range tree {
			err = errors.Join(err, unix.SchedSetaffinity(pid, &only))
		}
		return err
	})
}
