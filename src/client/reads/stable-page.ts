// A page of `client.read()` ends at the last stable offset. The gateway must not call such a page the end of its partition.

/** A key for the options of `client.read()`. It is a symbol, because it is not part of the public API. */
export const ON_HELD_BACK = Symbol.for('vltava.onHeldBack')

/** `onHeldBack` is called if an open transaction may hide records after the page. */
export function reportingHeldBack<Options extends object>(options: Options, onHeldBack: () => void): Options {
  return { ...options, [ON_HELD_BACK]: onHeldBack }
}
