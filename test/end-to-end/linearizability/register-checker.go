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

type register struct {
	version string
	// Whether the final read has happened.
	isClosed bool
}

func step(state, input, _ any) (bool, any) {
	current, op := state.(register), input.(operation)
	matches := current.version == op.Expected
	switch op.Kind {
	case "stored":
		return matches, register{version: op.Version}
	case "conflict":
		return !matches && current.version == op.Version, current
	case "get", "replica-get":
		return current.version == op.Version, current
	case "unknown":
		// An append without effect could be placed anywhere. Placing it only after the final read accepts the same histories, and
		// spares the search every subset of such appends.
		if current.isClosed {
			return true, current
		}
		return matches, register{version: op.Version}
	case "final-read":
		return current.version == op.Version, register{version: current.version, isClosed: true}
	}
	panic("unknown kind of operation: " + op.Kind)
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
	model := porcupine.Model{Init: func() any { return register{} }, Step: step}
	for _, history := range histories {
		operations := make([]porcupine.Operation, len(history))
		for i, op := range history {
			operations[i] = porcupine.Operation{Input: op, Call: op.Call, Return: op.Return}
			if op.Kind == "unknown" {
				// It can take effect long after its caller gave up.
				operations[i].Return = math.MaxInt64
			}
		}
		fmt.Println(porcupine.CheckOperationsTimeout(model, operations, timeout))
	}
}
