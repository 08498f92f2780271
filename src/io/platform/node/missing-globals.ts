// Restores Node globals that a test runner's sandbox lacks. Import it first: other modules use them at load time.
import { TextDecoder, TextEncoder } from 'node:util'

function defineMissing(target: object, values: Readonly<Record<string, unknown>>): void {
  for (const [name, value] of Object.entries(values)) {
    if (!(name in target)) Object.defineProperty(target, name, { value, configurable: true, writable: true })
  }
}

// Jest's jsdom environment hides these.
defineMissing(globalThis, { TextDecoder, TextEncoder })
// Before Node 24 only the main realm has this symbol, so `await using` would fail under Vitest's vmThreads.
defineMissing(Symbol, { asyncDispose: Symbol.for('Symbol.asyncDispose') })
