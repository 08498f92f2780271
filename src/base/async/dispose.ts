// The key of the method that `await using` calls.

const FALLBACK_KEY: unique symbol = Symbol.for('Symbol.asyncDispose')

/** Conditional, so that the shipped declarations also compile in a project whose `lib` does not declare the symbol. */
type AsyncDisposeKey = SymbolConstructor extends { readonly asyncDispose: infer Key }
  ? Key
  : typeof FALLBACK_KEY

/**
 * `Symbol.asyncDispose`. Some browsers lack it, and a method declared with it would be named "undefined" there. The fallback is
 * the symbol that esbuild's and Babel's downlevelled `await using` looks for in that case.
 */
export const ASYNC_DISPOSE: AsyncDisposeKey =
  Symbol.asyncDispose ?? (FALLBACK_KEY as unknown as AsyncDisposeKey)
