// The key of the method that `await using` calls.

declare global {
  // Lets the shipped declarations compile without the `esnext.disposable` lib. It merges with the lib's own declaration.
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol
  }
}

/**
 * `Symbol.asyncDispose`. Some browsers lack it, and a method declared with it would be named "undefined" there. The fallback is
 * the symbol that esbuild's and Babel's downlevelled `await using` looks for in that case.
 */
export const ASYNC_DISPOSE: typeof Symbol.asyncDispose =
  Symbol.asyncDispose ?? (Symbol.for('Symbol.asyncDispose') as typeof Symbol.asyncDispose)
