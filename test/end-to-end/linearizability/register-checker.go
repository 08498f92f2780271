// Checks the history of one key with Porcupine, against a compare-and-set register that holds the key's version.
//
// Usage: register-checker <file>. The file has a JSON array of histories. It prints Ok, Illegal or Unknown (a timeout) for each.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeout = 15 * time.Second

// See RegisterOperation in porcupine.ts.
type operation struct {
	Kind     string
	Expected string
	Version  string
	Call     int64
	Return   int64
}

func (op operation) isAppend() bool { return op.Kind == "stored" || op.Kind == "unknown" }

type register struct {
	version string
	// How many operations have read this version.
	reads int
}

// A version never comes back, so an append must follow every read of the version that it replaces. A model that demands this accepts the
// same histories, and spares the search each order in which a read that waited through a fault comes too late.
func modelOf(history []operation) porcupine.Model {
	reads := map[string]int{}
	for _, op := range history {
		if !op.isAppend() {
			reads[op.Version]++
		}
	}
	step := func(state, input, _ any) (bool, any) {
		current, op := state.(register), input.(operation)
		matches := current.version == op.Expected
		afterRead := register{current.version, current.reads + 1}
		switch op.Kind {
		case "stored", "unknown":
			return matches && current.reads == reads[current.version], register{version: op.Version}
		case "conflict":
			return !matches && current.version == op.Version, afterRead
		case "get", "replica-get", "final-read":
			return current.version == op.Version, afterRead
		}
		panic("unknown kind of operation: " + op.Kind)
	}
	return porcupine.Model{Init: func() any { return register{} }, Step: step}
}

// Versions are unique, and the final read or a later append names every version that the register took. So an append with an unknown
// outcome had an effect exactly if another operation names its version. The others are left out: they never return, so each step of the
// search would try them all, and a slow machine makes thousands of them.
func toOperations(history []operation) []porcupine.Operation {
	isNamed := map[string]bool{}
	for _, op := range history {
		isNamed[op.Expected] = true
		if op.Kind != "unknown" {
			isNamed[op.Version] = true
		}
	}
	var operations []porcupine.Operation
	for _, op := range history {
		if op.Kind == "unknown" {
			// It can take effect long after its caller gave up.
			op.Return = math.MaxInt64
		}
		if isNamed[op.Version] {
			operations = append(operations, porcupine.Operation{Input: op, Call: op.Call, Return: op.Return})
		}
	}
	return operations
}

func main() {
	text, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	var histories [][]operation
	if err := json.Unmarshal(text, &histories); err != nil {
		log.Fatal(err)
	}
	for _, history := range histories {
		fmt.Println(porcupine.CheckOperationsTimeout(modelOf(history), toOperations(history), timeout))
	}
}
